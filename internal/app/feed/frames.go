package feed

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
)

// ReadFrames reads the output of a loader's process until it ends. A batch is the line "batch STEP BYTES", followed
// by a safetensors file of that size. The line "end STEP" calls End. The lines "continue" and "stop" go to answer.
func (f *Feeder) ReadFrames(from io.Reader, answer func(line string)) {
	in := bufio.NewReader(from)
	var file bytes.Buffer
	for {
		line, err := in.ReadString('\n')
		if err != nil {
			return
		}

		var step, size int64
		if _, err := fmt.Sscanf(line, "end %d\n", &step); err == nil && step >= 0 {
			f.End(step)
			continue
		}
		if word := strings.TrimSpace(line); word == "continue" || word == "stop" {
			answer(word)
			continue
		}

		if _, err := fmt.Sscanf(line, "batch %d %d\n", &step, &size); err != nil || step < 0 || size < 0 || size > batchfile.MaxBytes {
			f.Fail(fmt.Errorf("the line %.60q does not announce a batch of at most %d GiB; use a Python package and a program of the same release",
				line, batchfile.MaxBytes>>30))
			_, _ = io.Copy(io.Discard, in) // the loader must not block
			return
		}

		file.Reset()
		if _, err := io.CopyN(&file, in, size); err != nil {
			return
		}
		f.Put(step, file.Bytes())
	}
}
