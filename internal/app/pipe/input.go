package pipe

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
)

// Feeder takes the batches of the parent's loader, as feed.Feeder does.
type Feeder interface {
	Buffer() []byte
	Put(step int64, file []byte)
	End(step int64)
	Fail(error)
}

// Ending is the way in which a parent has ended a training.
type Ending int

// These are the endings.
const (
	Left      Ending = iota // or died; a job on a cluster goes on
	Cancelled               // by the user
	Failed                  // in a callback or a loader that the job needs
	Loaded                  // it has the result
)

// Read passes on what the parent of a training sends, until that ends it.
// stops gets the answers to Epoch, and needs room for one.
func Read(from io.Reader, f Feeder, stops chan<- bool) Ending {
	in := bufio.NewReader(from)
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return Left
		}

		switch word := strings.TrimSpace(line); word {
		case "leave":
			return Left
		case "cancel":
			return Cancelled
		case "fail":
			return Failed
		case "loaded":
			return Loaded
		case "continue", "stop":
			select {
			case stops <- word == "stop":
			default: // it answers nothing
			}
			continue
		}

		var step, size int64
		if _, err := fmt.Sscanf(line, "end %d\n", &step); err == nil && step >= 0 {
			f.End(step)
			continue
		}
		if _, err := fmt.Sscanf(line, "batch %d %d\n", &step, &size); err != nil || step < 0 || size < 0 || size > batchfile.MaxBytes {
			f.Fail(fmt.Errorf("the line %.60q does not announce a batch of at most %d GiB; use a Python package and a program of the same release",
				line, batchfile.MaxBytes>>30))
			_, _ = io.Copy(io.Discard, in) // the loader must not block
			return Left
		}

		file := bytes.NewBuffer(f.Buffer())
		if _, err := io.CopyN(file, in, size); err != nil {
			return Left
		}
		f.Put(step, file.Bytes())
	}
}
