package feed

import (
	"runtime"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
)

// Hashing limits one core to a few hundred megabytes per second, so several batches are encoded at once: up to
// maxEncodings, as far as their files fit into encodingBytes. Files below minParallelBytes are encoded in turn.
const (
	maxEncodings     = 4
	encodingBytes    = 1 << 30
	minParallelBytes = 1 << 20
)

// encoder encodes the files of a loader, and delivers the batches in order. Only one goroutine may call its methods.
type encoder struct {
	running []encoding // oldest first
	spare   []byte     // a file that is no longer read
}

type encoding struct {
	file      []byte
	delivered chan struct{}
}

// start begins to encode a file, and returns once there is room for another.
func (e *encoder) start(file []byte, deliver func(batchfile.Batch, error)) {
	earlier, delivered := e.running, make(chan struct{})
	e.running = append(e.running, encoding{file, delivered})
	go func() {
		defer close(delivered)
		batch, err := parse(file)
		if len(earlier) > 0 {
			<-earlier[len(earlier)-1].delivered
		}
		deliver(batch, err)
	}()

	files := 1
	if len(file) >= minParallelBytes {
		files = max(min(runtime.GOMAXPROCS(0), maxEncodings, encodingBytes/len(file)), 1)
	}
	e.await(files - 1)
}

// await returns once at most some encodings are left.
func (e *encoder) await(left int) {
	for len(e.running) > left {
		<-e.running[0].delivered
		e.spare = e.running[0].file
		e.running = append([]encoding(nil), e.running[1:]...) // a copy, because the others read the old slice
	}
}
