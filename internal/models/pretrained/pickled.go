package pretrained

import (
	"errors"
	"io"
	"io/fs"
	"path"

	"github.com/lockstep-ml/lockstep/internal/format/torchfile"
)

// isPickled reports whether the named weight file is in the format of torch.save, judging by its extension.
func isPickled(name string) bool { return path.Ext(name) == ".bin" }

const lfsPointer = "version https://git-lfs"

var errLFSPointer = errors.New("the file is a Git LFS pointer, not the weights; run `git lfs pull` in the model's folder")

// openWeights opens a weight file for reading in safetensors format. A PyTorch file is converted on the fly.
func (f *Folder) openWeights(name string) (fs.File, error) {
	file, err := f.files.Open(name)
	if err != nil || !isPickled(name) {
		return file, err
	}
	view, err := unpickle(file)
	if err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return pickled{view, file, name}, nil
}

func unpickle(file fs.File) (*io.SectionReader, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	r, ok := file.(io.ReaderAt)
	if !ok {
		return nil, errors.New("a PyTorch weights file needs random access, which this source does not support; copy the model to a local folder")
	}
	if start, _ := io.ReadAll(io.NewSectionReader(r, 0, int64(len(lfsPointer)))); string(start) == lfsPointer {
		return nil, errLFSPointer
	}
	return torchfile.Open(r, info.Size())
}

// pickled presents a PyTorch weight file in safetensors format. It implements safetensors.File.
type pickled struct {
	*io.SectionReader
	file fs.File
	name string
}

func (p pickled) Name() string               { return p.name }
func (p pickled) Stat() (fs.FileInfo, error) { return p.file.Stat() }
func (p pickled) Close() error               { return p.file.Close() }

// copyTo writes the bytes of the original PyTorch file to the given hash function, because checksums cover the file as
// stored and not its conversion to safetensors.
func (p pickled) copyTo(hash io.Writer) (err error) {
	if hash != io.Discard {
		_, err = io.Copy(hash, p.file)
	}
	return err
}
