package safetensors

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
)

// ErrNoMatrix means that a file has no floating-point matrix with the requested name. The caller should try another
// file.
var ErrNoMatrix = errors.New("the file has no such matrix")

// maxRow is the maximum number of elements in a row. It keeps a damaged header from causing a huge allocation.
const maxRow = 1 << 24

// ReadRows passes the rows of the named matrix to a callback, until the callback returns false. Only one row is in
// memory at a time, and it is valid only during the callback. ReadRows returns ErrNoMatrix if there is no such matrix,
// and reports other errors in the same way as Read.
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
		in.append(&row, data)
		if !each(row.F32) {
			break
		}
	}
	return err
}
