package launch

import (
	"bytes"
	"cmp"
	"log"
	"strings"
	"sync"
)

// maxHostLog is the number of bytes of ssh's standard error that are kept for an error message.
const maxHostLog = 2048

// hostLog receives the standard error of ssh. Until the agent runs, it only keeps the text for an error message, so that
// repeated attempts to reach a host do not flood the output. Afterwards it prints each line with the host's name.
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

// passOn drops what has arrived so far, such as the server's banner, and prints everything that follows.
func (l *hostLog) passOn() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.pending, l.passing = nil, true
}

// text returns what has not been printed, as one line.
func (l *hostLog) text() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return cmp.Or(strings.Join(strings.Fields(string(l.pending)), " "), "no answer")
}
