package safetensors

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
)

// Stream reads the elements of a tensor that has not been loaded into memory. Several goroutines may use it at once.
type Stream interface {
	// Pieces passes the tensor's elements to the callback in chunks of n, the last of which may be shorter. The
	// callback gets either a float32 or a bfloat16 slice, according to the tensor's type, and the slice is valid only
	// during the call. If Pieces returns an error, the caller must discard all chunks.
	Pieces(n int, each func(f32 []float32, bf16 []uint16) error) error
	// Checksum returns the CRC-32C of the tensor in its file.
	Checksum() uint32
}

// ErrChanged means that a file was overwritten while tensors were still being streamed from it. The user must restore
// the file.
var ErrChanged = errors.New("the file was modified while lockstep was reading weights from it. " +
	"Restore the file. Then continue from the last checkpoint, or open the model again")

// File is an open file from which tensors can be streamed on demand.
type File interface {
	io.ReaderAt
	io.Closer
	Name() string
}

// ReadStreamed is like ReadBF16, but does not load floating-point matrices. Instead, each gets a Stream that reads it
// from the file on demand. The reader r must read the same file from its start. The file must stay open while the
// streams are in use. Each stream is also an io.Closer that closes the file.
func ReadStreamed(r io.Reader, f File) ([]Tensor, map[string]string, error) {
	header, start := &io.LimitedReader{R: r, N: 8 + maxHeader}, int64(0)
	return readEach(header, func(map[string]string) error {
		// Record where the data starts. Allow one more byte through the limited reader, for the final check that the
		// file has ended.
		start, header.N = 8+maxHeader-header.N, 1
		return nil
	}, func(in info) (Tensor, error) {
		t := in.empty(0, true)
		if len(in.shape) != 2 || in.begin == in.end || t.F32 == nil && t.BF16 == nil {
			return in.read(r, false, true)
		}
		// Compute the matrix's checksum while skipping it, so that later reads can detect a changed file.
		crc := crc32.New(crc32.MakeTable(crc32.Castagnoli))
		err := in.skip(io.TeeReader(r, crc))
		t.Stream = &section{info: in, file: f, start: start, crc: crc.Sum32()}
		return t, err
	})
}

// section is a Stream that reads one tensor from a file. The field start is the file offset at which the header ends.
type section struct {
	info
	file  File
	start int64
	crc   uint32
}

func (s *section) Checksum() uint32 { return s.crc }
func (s *section) Close() error     { return s.file.Close() }

func (s *section) Pieces(n int, each func([]float32, []uint16) error) error {
	size, crc := int64(s.dtype.size()), crc32.New(crc32.MakeTable(crc32.Castagnoli))
	r := io.TeeReader(io.NewSectionReader(s.file, s.start+s.begin, s.end-s.begin), crc)
	piece, t := s.info, s.empty(int(min(int64(n), (s.end-s.begin)/size)), true)
	for ; piece.begin < s.end; piece.begin = piece.end {
		piece.end, t.F32, t.BF16 = min(piece.begin+int64(n)*size, s.end), t.F32[:0], t.BF16[:0]
		full, err := piece.fill(r, t)
		if errors.Is(err, ErrFormat) || err == nil && piece.end == s.end && crc.Sum32() != s.crc {
			err = ErrChanged
		}
		if err != nil {
			return fmt.Errorf("%s: tensor %q: %w", s.file.Name(), s.name, err)
		}
		if err := each(full.F32, full.BF16); err != nil {
			return err
		}
	}
	return nil
}

// Load reads a streamed tensor into memory. It returns any other tensor unchanged.
func (t Tensor) Load() (Tensor, error) {
	if t.Stream == nil {
		return t, nil
	}
	loaded := Tensor{Name: t.Name, Shape: t.Shape}
	if t.BF16 != nil {
		loaded.BF16 = weights[uint16](t.length())
	} else {
		loaded.F32 = weights[float32](t.length())
	}
	err := t.Stream.Pieces(bufferBytes, func(f32 []float32, bf16 []uint16) error {
		loaded.F32, loaded.BF16 = append(loaded.F32, f32...), append(loaded.BF16, bf16...)
		return nil
	})
	return loaded, err
}

// Map returns a float32 tensor whose elements are computed by f, which must keep the number of elements. If the tensor
// is streamed, the result is lazy too: every read of it loads the source tensor and calls f again.
func (t Tensor) Map(f func(Tensor) []float32) Tensor {
	if t.Stream == nil {
		return Tensor{Name: t.Name, Shape: t.Shape, F32: f(t)}
	}
	return Tensor{Name: t.Name, Shape: t.Shape, F32: []float32{}, Stream: &mapped{t, f}}
}

type mapped struct {
	from Tensor
	f    func(Tensor) []float32
}

func (m *mapped) Checksum() uint32 { return m.from.Stream.Checksum() }

// LoadsWhole marks a stream whose Pieces needs memory for the whole tensor, so that callers avoid reading many at once.
func (*mapped) LoadsWhole() {}

func (m *mapped) Pieces(n int, each func([]float32, []uint16) error) error {
	t, err := m.from.Load()
	if err != nil {
		return err
	}
	for piece := range slices.Chunk(m.f(t), n) {
		if err := each(piece, nil); err != nil {
			return err
		}
	}
	return nil
}
