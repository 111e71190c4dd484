package cluster

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
)

// Command is one entry of the replicated log. It is encoded as a JSON object:
//
//	{"v":4,"kind":"start","at":"2026-01-02T15:04:05.000Z","node":"c1","op":{…}}
//
// Here v is the log version that is needed to read the entry, kind is the type of the operation, and op holds the
// operation's fields.
//
// Entries are decoded strictly. An unknown field means that a newer program wrote the log, and ignoring the field would
// let the replicas diverge. Entries of version 1 have the same form, but their Submit also deletes old jobs.
type Command struct {
	// At is the leader's time when it proposed the command. It is the only source of time for the replicated state.
	At time.Time
	// Node is the coordinator that proposed the command.
	Node string
	Op   Op

	version1 bool // version1 is true if the command was decoded from an entry in version 1 of the log format.
	// submission points to the record that tracked a job while its data were uploaded and checked. It is set only while
	// the Submit operation of such a job is being applied.
	submission *Submission
}

// Op is an operation, which is one change of the replicated state. Only the types of this package implement it.
type Op interface {
	kind() string
	apply(s *State, c Command) (string, error)
}

// operations returns an empty operation of each kind.
func operations() []Op {
	return []Op{
		&Revoke{}, &Submit{}, &MoveTexts{}, &Start{}, &Hold{}, &Progress{}, &Saved{}, &Broken{},
		&Done{}, &Fail{}, &Cancel{}, &Resume{}, &Note{}, &Delete{}, &AddData{}, &RemoveData{}, &Restrict{}, &Verdict{}, &Pass{},
		&Stored{}, &Lost{}, &Rewind{}, &Reclaim{}, &Mismatch{}, &StartSearch{}, &RecordTrial{}, &EndSearch{},
		&Invite{}, &Calibrate{}, &Archive{}, &Preempt{}, &Vacate{}, &Drain{}, &PutToken{}, &UseToken{}, &PutIdentity{}, &SetID{}, &Reconcile{},
		&Upgrade{}, &SeekFeed{}, &AppendFeed{}, &Attach{}, &RestoreLease{}, &Collect{}, &PutSubmission{}, &EndSubmission{},
	}
}

// newOp returns an empty operation of the type that kind names, such as "start", or nil if there is no such type.
func newOp(kind string) Op {
	for _, op := range operations() {
		if op.kind() == kind {
			return op
		}
	}
	return nil
}

// header holds the fields of a log entry other than the operation. Decode parses the header and the operation
// separately. Decoding the operation through a json.RawMessage would double the number of passes over a job's data
// manifests, which can take megabytes.
type header struct {
	Version int       `json:"v"`
	Kind    string    `json:"kind"`
	At      time.Time `json:"at"`
	Node    string    `json:"node"`
}

// opKey marks the end of the header in an encoded log entry. It cannot occur inside a JSON string, where quotes are
// escaped.
const opKey = `,"op":`

// Encode returns the command as a log entry.
func (c Command) Encode() ([]byte, error) {
	data, err := json.Marshal(struct {
		header
		Op Op `json:"op"`
	}{header{int(versionOf(c.Op)), c.Op.kind(), c.At.UTC().Round(0), c.Node}, c.Op})
	if err != nil {
		return nil, fmt.Errorf("cannot encode the command %s for the Raft log: %w", c.Op.kind(), err)
	}
	return data, nil
}

// Decode reads a log entry. An error means that the log is damaged or was written
// by a newer program. The replica must stop, because skipping the entry would
// make it differ from the others.
func Decode(data []byte) (Command, error) {
	head, rest, found := bytes.Cut(data, []byte(opKey))
	body, closed := bytes.CutSuffix(rest, []byte("}"))
	if !found || !closed {
		return Command{}, errors.New("cannot decode an entry of the Raft log: it is damaged, because it does not end with an operation")
	}
	var e header
	if err := strict(append(bytes.Clone(head), '}'), &e); err != nil {
		return Command{}, fmt.Errorf("cannot decode an entry of the Raft log: %w", err)
	}
	if e.Version < 1 || e.Version > buildinfo.LogVersion {
		return Command{}, fmt.Errorf("cannot decode an entry of the Raft log: it has version %d, but this release reads only versions 1 to %d", e.Version, buildinfo.LogVersion)
	}
	op := newOp(e.Kind)
	if op == nil {
		return Command{}, fmt.Errorf("cannot decode an entry of the Raft log: it has the unknown kind %q, so it is damaged or from a newer release", e.Kind)
	}
	if err := strict(body, op); err != nil {
		return Command{}, fmt.Errorf("cannot decode an entry of the Raft log, of the kind %s: %w", e.Kind, err)
	}
	return Command{At: e.At, Node: e.Node, Op: op, version1: e.Version == 1}, nil
}

// strict decodes exactly one JSON value, and rejects unknown fields and trailing data.
func strict(data []byte, into any) error {
	d := json.NewDecoder(bytes.NewReader(data))
	d.DisallowUnknownFields()
	if err := d.Decode(into); err != nil {
		return err
	}
	if _, err := d.Token(); err != io.EOF {
		return fmt.Errorf("there is unexpected data after the JSON value")
	}
	return nil
}
