package feed

import (
	"runtime"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
)

// Hashing limits one core to a few hundred megabytes per second, so up to maxEncodings batches are encoded
// concurrently. Fewer are encoded at once if their input files would total more than encodingBytes. Files smaller than
// minParallelBytes are encoded one at a time.
const (
	maxEncodings     = 4
	encodingBytes    = 1 << 30
	minParallelBytes = 1 << 20
)

// encoder converts the data loader's safetensors files to batches concurrently, and delivers the batches in their
// original order. Only one goroutine may call its methods.
type encoder struct {
	running []encoding // oldest first
	spare   []byte     // spare is the buffer of a file that has been encoded, and may be reused.
}

type encoding struct {
	file      []byte
	delivered chan struct{}
}

// start encodes a file in the background, and passes the result to deliver. It blocks until the concurrency limit
// allows another file to start.
func (e *encoder) start(file []byte, deliver func(batchfile.Batch, error)) {
	earlier, delivered := e.running, make(chan struct{})
	e.running = append(e.running, encoding{file, delivered})
	go func() {
		defer close(delivered)
		batch, err := parse(file)
		// Wait for the previous batch, so that the batches are delivered in order.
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

// await blocks until at most the given number of encodings are still running.
func (e *encoder) await(left int) {
	for len(e.running) > left {
		<-e.running[0].delivered
		e.spare = e.running[0].file
		// Copy the slice, because running goroutines still read the old one.
		e.running = append([]encoding(nil), e.running[1:]...)
	}
}
