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

// Open opens a file by its slash-separated path, relative to the folder of the ONNX file. It is
// called only for files inside that folder.
type Open func(name string) (io.ReadCloser, error)

// Beside returns an Open for the folder of the ONNX file at path.
func Beside(path string) Open {
	return func(name string) (io.ReadCloser, error) { return os.Open(filepath.Join(filepath.Dir(path), name)) }
}

// location says where in another file the data of a tensor is.
type location struct {
	tensor     *pb.TensorProto
	file       string
	begin, end int64 // end is -1 for the end of the file
}

// loadExternal reads the data of tensors that is in other files. It reads each file once, in the
// order of the tensors, up to the last byte that one of them needs.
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
			if length, err = strconv.ParseInt(e.GetValue(), 10, 64); length < 0 {
				err = strconv.ErrRange
			}
		}
		if err != nil {
			return p, Malformed("tensor %q: its %s in another file is %q", t.GetName(), e.GetKey(), e.GetValue())
		}
	}
	if !filepath.IsLocal(p.file) {
		return p, Malformed("tensor %q is kept in %q; only files in the folder of the ONNX file are read", t.GetName(), p.file)
	}
	if length >= 0 {
		p.end = p.begin + length
	}
	if p.begin < 0 || p.end < p.begin && length >= 0 {
		return p, Malformed("tensor %q begins at byte %d of %s and has %d", t.GetName(), p.begin, p.file, length)
	}
	return p, nil
}

// load reads a file and gives each tensor its part.
func load(name string, locations []location, open Open) error {
	f, err := open(name)
	if err != nil {
		return Malformed("tensor %q is kept in another file, which must lie beside this one: %v", locations[0].tensor.GetName(), err)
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
			return Malformed("tensor %q ends at byte %d of %s, which has only %d", p.tensor.GetName(), end, name, len(data))
		}
		p.tensor.RawData, p.tensor.DataLocation = data[p.begin:end], pb.TensorProto_DEFAULT
	}
	return nil
}
