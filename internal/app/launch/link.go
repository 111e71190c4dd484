package launch

import (
	"encoding/json"
	"io"
)

// linkVersion changes when the messages of a link change their meaning. Ranks with different versions refuse each other.
const linkVersion = 1

// hello is the only message that a member sends.
type hello struct {
	Version int
	Rank    int
	Host    string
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
type link struct {
	io.Closer
	encoder *json.Encoder
	decoder *json.Decoder
}

func newLink(conn io.ReadWriteCloser) *link {
	return &link{conn, json.NewEncoder(conn), json.NewDecoder(conn)}
}

func (l *link) send(message any) error    { return l.encoder.Encode(message) }
func (l *link) receive(message any) error { return l.decoder.Decode(message) }
