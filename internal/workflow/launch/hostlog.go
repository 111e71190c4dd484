package launch

import (
	"bytes"
	"cmp"
	"log"
	"strings"
	"sync"
)

// maxHostLog is how many of the most recent bytes of ssh's standard error are kept for an error message.
const maxHostLog = 2048

// hostLog receives the standard error of ssh. Until the remote agent has started, it only buffers the text for an error
// message, so that repeated attempts to reach a host do not flood the output. Afterwards it prints each line with the
// host's name.
type hostLog struct {
	host string
	log  *log.Logger

	mu      sync.Mutex // guards the fields below
	pending []byte
	passing bool
}

func (l *hostLog) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.pending = append(l.pending, p...)
	for l.passing {
		line, rest, complete := bytes.Cut(l.pending, []byte("\n"))
		if !complete {
			break
		}
		l.log.Printf("%s: %s", l.host, bytes.TrimPrefix(bytes.TrimSpace(line), []byte("lockstep: ")))
		l.pending = rest
	}
	l.pending = l.pending[max(0, len(l.pending)-maxHostLog):]
	return len(p), nil
}

// passOn switches from buffering to printing. It discards the text received so far, such as the ssh server's banner.
func (l *hostLog) passOn() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending, l.passing = nil, true
}

// text returns the buffered output as a single line, for use in an error message.
func (l *hostLog) text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return cmp.Or(strings.Join(strings.Fields(string(l.pending)), " "), "no answer")
}
