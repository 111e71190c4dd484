package safetensors

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
)

// ErrNoMatrix means that a file has no matrix of floating-point numbers with a name. Try another file.
var ErrNoMatrix = errors.New("the file has no such matrix")

// maxRow bounds the elements of a row, which a damaged header could make huge.
const maxRow = 1 << 24

// ReadRows calls each with the rows of a matrix in turn, until it returns false. It holds one row in
// memory, which is valid during the call. Other errors than ErrNoMatrix are those of Read.
func ReadRows(r io.Reader, name string, each func(row []float32) bool) error {
	infos, _, err := readHeader(r)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(infos, func(in info) bool {
		return in.name == name && len(in.shape) == 2 && in.shape[1] > 0 && in.shape[1] <= maxRow
	})
	if i < 0 || infos[i].empty(0, false).F32 == nil {
		return ErrNoMatrix
	}
	in := infos[i]
	if seeker, ok := r.(io.Seeker); ok {
		_, err = seeker.Seek(in.begin, io.SeekCurrent)
	} else {
		err = info{name: name, end: in.begin}.skip(r)
	}
	row, data, what := in.empty(in.shape[1], false), make([]byte, in.shape[1]*in.dtype.size()), fmt.Sprintf("tensor %q", name)
	r = bufio.NewReaderSize(r, 1<<16)
	for n := 0; n < in.shape[0] && err == nil; n++ {
		if err = readFull(r, data, what); err != nil {
			break
		}
		row.F32 = row.F32[:0]
		if in.append(&row, data); !each(row.F32) {
			break
		}
	}
	return err
}
