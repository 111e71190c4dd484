package pipe

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
)

// Feeder receives the batches that the parent process sends from its data loader. It is implemented by feed.Feeder.
type Feeder interface {
	Buffer() []byte
	Put(step int64, file []byte)
	End(step int64)
	Fail(error)
}

// Ending describes how the parent process ended a training.
type Ending int

// These are the ways in which a parent process can end a training.
const (
	Left      Ending = iota // Left means that the parent detached or died. A job on a cluster keeps running.
	Cancelled               // Cancelled means that the user pressed Ctrl-C.
	Failed                  // Failed means that a callback or data loader failed, and the job cannot continue without it.
	Loaded                  // Loaded means that the parent has loaded the result.
)

// Read processes the messages from the parent process until the parent ends the training, and returns how it ended.
// Batches go to the Feeder. The parent's decisions whether to stop after an epoch go to the given channel, which must
// have a buffer of one.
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
			default: // An earlier answer is still unread, so no request is waiting for this one. Drop it.
			}
			continue
		}

		var step, size int64
		if _, err := fmt.Sscanf(line, "end %d\n", &step); err == nil && step >= 0 {
			f.End(step)
			continue
		}
		if _, err := fmt.Sscanf(line, "batch %d %d\n", &step, &size); err != nil || step < 0 || size < 0 || size > batchfile.MaxBytes {
			f.Fail(fmt.Errorf("the Python package sent %.60q instead of a valid batch header. Check that the package and the lockstep "+
				"executable are of the same release, and that a batch takes at most %d GiB",
				line, batchfile.MaxBytes>>30))
			_, _ = io.Copy(io.Discard, in) // Drain the input, so that the parent's data loader does not block while writing.
			return Left
		}

		file := bytes.NewBuffer(f.Buffer())
		if _, err := io.CopyN(file, in, size); err != nil {
			return Left
		}
		f.Put(step, file.Bytes())
	}
}
