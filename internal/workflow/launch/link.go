package launch

import (
	"encoding/json"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

// linkVersion is the version of the protocol between the first rank, which runs the coordinator, and the members, which
// run the workers. Increase it when a message changes its meaning. The first rank refuses members with a different
// version.
const linkVersion = 1

// Both ends of a connection between a rank and the first rank send heartbeats. The connection counts as dead after a
// minute of silence.
const (
	heartbeatInterval   = 5 * time.Second
	maxSilentHeartbeats = 12
)

// hello is the message with which a member (a rank that runs a worker) introduces itself to the first rank. It is the
// only message that a member sends.
type hello struct {
	Version int
	// Launch identifies the `lockstep run` that the sender belongs to (see Config.launchID). It is empty if the first
	// rank has started the sender itself.
	Launch string
	Rank   int
	Host   string
	// CPUs identifies the set of CPUs that the member may use, and Threads is the number of threads available on them.
	// Members with the same Host and CPUs share those threads equally.
	CPUs    string
	Threads int
	// Cores is the number of physical cores to which those CPUs belong, or 0 if it is unknown.
	Cores int
}

// hasSeveralCores reports whether the member may compute on more than one physical core. Its threads alone do not show
// that, because a single core with SMT gets two.
func (h hello) hasSeveralCores() bool { return h.Threads > 1 && h.Cores != 1 }

// order is a message from the first rank to a member (a rank that runs a worker). Exactly one of its fields is set.
type order struct {
	Start *start `json:",omitempty"`
	End   *end   `json:",omitempty"`
}

// start is the message that tells a rank to start its worker.
type start struct {
	// Cluster identifies the coordinator's data. It changes if the launcher replaces the first rank.
	Cluster         string
	Name            string
	Threads         int
	Port            int // Port is the worker's listen port, or 0 to pick a free one.
	CoordinatorPort int
	Secret          string
	// Settings holds environment variables from the first rank (see portableSettings). They are sent here because ssh
	// does not forward the environment.
	Settings []string
}

// end is the message that tells a rank to stop its worker, and then to close its connection to the first rank.
type end struct {
	// Code is the exit code of the first rank. All ranks exit with the same code, because launchers report the code of
	// whichever rank exits first. If the launcher restarts individual ranks, a nonzero code instead makes the members
	// wait for the replacement of the first rank.
	Code int
	// Refusal is the reason why the first rank has rejected this member. It is empty at a normal end.
	Refusal string `json:",omitempty"`
}

// link carries the messages between one member and the first rank, as JSON.
//
// Both ends also send heartbeats, and close the link if the other end has been silent for too long. An open link
// therefore means that the other end is alive. This lets the first rank wait without a timeout while a worker hands
// over its training state.
type link struct {
	conn    io.ReadWriteCloser
	decoder *json.Decoder
	silence atomic.Int32 // silence counts the heartbeat intervals since anything was last received from the other end.
	closed  chan struct{}
	closing sync.Once
}

// newLink wraps a connection and starts sending heartbeats on it. The caller must keep calling receive, because
// otherwise the other end's heartbeats go unnoticed. The caller must also close the link.
func newLink(conn io.ReadWriteCloser) *link {
	l := &link{conn: conn, closed: make(chan struct{})}
	l.decoder = json.NewDecoder(l)
	go l.keepAlive()
	return l
}

func (l *link) send(message any) error    { return json.NewEncoder(l.conn).Encode(message) }
func (l *link) receive(message any) error { return l.decoder.Decode(message) }

// Read implements io.Reader for the link's JSON decoder. Any received data counts as a sign of life.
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

// keepAlive sends heartbeats, and closes the link if the other end stays silent. It counts ticks instead of reading the
// clock, so that links do not time out when all processes of a launch are suspended and later resumed.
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
		// A heartbeat is a line break, which the other end's JSON decoder skips. Ignore the error, because receive
		// notices a broken connection.
		_, _ = io.WriteString(l.conn, "\n")
	}
}
