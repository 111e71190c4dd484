package onnx

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	pb "github.com/lockstep-ml/lockstep/proto/onnx"
)

// Open is a function that opens a file of external tensor data. The name is a slash-separated path relative to the ONNX
// file's folder, and never leads outside of that folder.
type Open func(name string) (io.ReadCloser, error)

// Beside returns an Open function that looks for external data in the folder of the given ONNX file.
func Beside(path string) Open {
	return func(name string) (io.ReadCloser, error) { return os.Open(filepath.Join(filepath.Dir(path), name)) }
}

// location is the file and the byte range that hold a tensor's external data.
type location struct {
	tensor     *pb.TensorProto
	file       string
	begin, end int64 // end is -1 if the data extends to the end of the file.
}

// loadExternal loads the data of the tensors that are stored outside the ONNX file. It reads each external file once,
// in the order in which the tensors refer to them, and only up to the last byte that a tensor needs.
func loadExternal(tensors []*pb.TensorProto, open Open) error {
	var locations []location
	for _, t := range tensors {
		if t.GetDataLocation() != pb.TensorProto_EXTERNAL {
			continue
		}
		p, err := locate(t)
		if err != nil {
			return err
		}
		locations = append(locations, p)
	}
	for len(locations) > 0 {
		name := locations[0].file
		here := slices.Clone(locations)
		here = slices.DeleteFunc(here, func(p location) bool { return p.file != name })
		locations = slices.DeleteFunc(locations, func(p location) bool { return p.file == name })
		if err := load(name, here, open); err != nil {
			return err
		}
	}
	return nil
}

// locate returns the location of a tensor's data.
func locate(t *pb.TensorProto) (location, error) {
	p := location{tensor: t, end: -1}
	length := int64(-1)
	for _, e := range t.GetExternalData() {
		var err error
		switch e.GetKey() {
		case "location":
			p.file = e.GetValue()
		case "offset":
			p.begin, err = strconv.ParseInt(e.GetValue(), 10, 64)
		case "length":
			length, err = strconv.ParseInt(e.GetValue(), 10, 64)
			if length < 0 {
				err = strconv.ErrRange
			}
		}
		if err != nil {
			return p, Malformed("tensor %q is stored in an external file, but its %s is invalid: %q", t.GetName(), e.GetKey(), e.GetValue())
		}
	}
	if !filepath.IsLocal(p.file) {
		return p, Malformed("tensor %q is kept in %q; only files in the folder of the ONNX file are read", t.GetName(), p.file)
	}
	if length >= 0 {
		p.end = p.begin + length
	}
	if p.begin < 0 || p.end < p.begin && length >= 0 {
		return p, Malformed("tensor %q has an invalid position: it begins at byte %d of %s and has a length of %d", t.GetName(), p.begin, p.file, length)
	}
	return p, nil
}

// load reads one external data file, and assigns each tensor its range of bytes.
func load(name string, locations []location, open Open) error {
	f, err := open(name)
	if err != nil {
		return Malformed("tensor %q is stored in an external file, which must be in the same folder as the ONNX file: %v", locations[0].tensor.GetName(), err)
	}
	last := int64(0)
	for _, p := range locations {
		if p.end < 0 {
			last = 1<<63 - 1
		}
		last = max(last, p.end)
	}
	data, err := io.ReadAll(io.LimitReader(f, last))
	if err = errors.Join(err, f.Close()); err != nil {
		return fmt.Errorf("reading %s: %w", name, err)
	}
	for _, p := range locations {
		end := p.end
		if end < 0 {
			end = int64(len(data))
		}
		if end > int64(len(data)) || p.begin > end {
			return Malformed("tensor %q ends at byte %d of %s, which has only %d bytes", p.tensor.GetName(), end, name, len(data))
		}
		p.tensor.RawData, p.tensor.DataLocation = data[p.begin:end], pb.TensorProto_DEFAULT
	}
	return nil
}
