package launch

import (
	"encoding/json"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// linkVersion changes when the messages of a link change their meaning. Ranks with different versions refuse each other.
const linkVersion = 1

// A link counts as dead after a minute of silence.
const (
	heartbeatInterval   = 5 * time.Second
	maxSilentHeartbeats = 12
)

// hello is the only message that a member sends.
type hello struct {
	Version int
	// Launch is Config.launchID. It is empty on links that the first rank has opened itself.
	Launch string
	Rank   int
	Host   string
	// CPUs identifies the set of CPUs that the member may use. Members with the same Host and CPUs divide Threads.
	CPUs    string
	Threads int
}

// order is a message of the first rank. Exactly one of its fields is set.
type order struct {
	Start *start `json:",omitempty"`
	End   *end   `json:",omitempty"`
}

// start tells a member to run its worker.
type start struct {
	Name            string
	Threads         int
	Port            int // of the worker; 0 selects a free one
	CoordinatorPort int
	Secret          string
	// Settings are the portableSettings of the first rank, which ssh does not pass on.
	Settings []string
}

// end tells a member to stop its worker, and to close the link afterwards.
type end struct {
	// Code is the exit code of the first rank. All ranks exit with it, because launchers report whichever comes first.
	// If the launcher restarts single ranks, a code other than 0 makes the members wait for the next first rank instead.
	Code int
	// Refusal, if it is set, says why the first rank does not admit this member.
	Refusal string `json:",omitempty"`
}

// link carries the messages between one member and the first rank, as JSON.
//
// Both ends also send heartbeats, and close the link if the other end has been silent for too long. So an open link
// means that the other side is alive, and the first rank can wait for a handover however long that takes.
type link struct {
	conn    io.ReadWriteCloser
	decoder *json.Decoder
	silence atomic.Int32 // the number of heartbeats that this end has sent since it last heard the other one
	closed  chan struct{}
	closing sync.Once
}

// newLink returns a link that the caller must keep receiving from, and must close.
func newLink(conn io.ReadWriteCloser) *link {
	l := &link{conn: conn, closed: make(chan struct{})}
	l.decoder = json.NewDecoder(l)
	go l.keepAlive()
	return l
}

func (l *link) send(message any) error    { return json.NewEncoder(l.conn).Encode(message) }
func (l *link) receive(message any) error { return l.decoder.Decode(message) }

// Read implements io.Reader for the decoder.
func (l *link) Read(p []byte) (int, error) {
	defer l.silence.Store(0)
	return l.conn.Read(p)
}

// Close implements io.Closer. It may be called more than once.
func (l *link) Close() (err error) {
	l.closing.Do(func() {
		close(l.closed)
		err = l.conn.Close()
	})
	return err
}

// keepAlive counts heartbeats instead of reading the clock, so that a launch survives being suspended as a whole.
func (l *link) keepAlive() {
	ticker := time.NewTicker(heartbeatInterval)
	defer ticker.Stop()
	for {
		select {
		case <-l.closed:
			return
		case <-ticker.C:
		}

		if l.silence.Add(1) > maxSilentHeartbeats {
			_ = l.Close()
			return
		}
		_, _ = io.WriteString(l.conn, "\n") // the decoder skips white space, and notices a broken connection
	}
}
