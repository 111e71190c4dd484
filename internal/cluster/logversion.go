package cluster

import (
	"errors"
	"fmt"
	"reflect"
	"strconv"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
)

// During a rolling upgrade, coordinators of two releases share one Raft log, and they reject entries and snapshots with
// unknown fields. The cluster therefore has a log version, which Upgrade raises once all coordinators can read a newer
// one. To add something in version N:
//
//	a field of an operation or of the state   tag it with log:"N", and omit it from JSON while it is zero
//	an operation                              give it the method logVersion
//	another effect of an existing operation   make it depend on State.Writes(N), also in the text of an event
//
// Code that proposes something new must check State.Writes first. As a safety net, State.Allows keeps newer content out
// of the log, and State.Snapshot keeps it off the disk. TestLogSchema finds fields and operations that are not marked
// with their version.

// ErrLogVersion means that some coordinators would be unable to read the operation. The operator must upgrade them
// first.
var ErrLogVersion = errors.New("not all coordinators are upgraded")

// Upgrade raises the version of the cluster's Raft log format. Releases that cannot read the new version can no longer
// run as coordinators of this cluster.
type Upgrade struct {
	LogVersion uint32 `json:"log_version"`
}

func (*Upgrade) kind() string { return "upgrade" }

func (o *Upgrade) logVersion() uint32 { return o.LogVersion }

func (o *Upgrade) apply(s *State, _ Command) (string, error) {
	if o.LogVersion > buildinfo.LogVersion {
		return "", fmt.Errorf("%w: %w", ErrInvalid, newerLog(o.LogVersion))
	}
	if !s.Writes(o.LogVersion) {
		s.logVersion = o.LogVersion
	}
	return "", nil
}

func newerLog(version uint32) error {
	return fmt.Errorf("the cluster's data was written by a newer release of lockstep; install that release. "+
		"The data has log version %d, but lockstep %s reads only up to version %d", version, buildinfo.Number, buildinfo.LogVersion)
}

// LogVersion returns the newest version of log entries that the cluster may write. It never decreases.
func (s *State) LogVersion() uint32 { return max(s.logVersion, buildinfo.BaseLogVersion) }

// Writes reports whether the cluster has been upgraded to the given version of the Raft log format, so that the
// operations, fields and effects of that version may be used.
func (s *State) Writes(version uint32) bool { return version <= s.LogVersion() }

// Allows returns ErrLogVersion if op needs a newer log version than the cluster has, and therefore must not be proposed
// yet.
func (s *State) Allows(op Op) error {
	if _, raises := op.(*Upgrade); raises {
		return nil
	}
	return s.checkVersion(op.kind(), op)
}

// checkVersion returns ErrLogVersion if an operation or a snapshot is too new for the cluster.
func (s *State) checkVersion(name string, value any) error {
	if s.Writes(buildinfo.LogVersion) {
		return nil
	}
	if needed := versionOf(value); !s.Writes(needed) {
		return fmt.Errorf("%w: the operation %q needs log version %d, but the cluster is still at version %d. "+
			"Run `lockstep nodes` to find the coordinators with an older release, and upgrade them", ErrLogVersion, name, needed, s.LogVersion())
	}
	return nil
}

// Trim clears the fields of op that need a newer log version than the cluster has. It cannot clear fields inside map
// values.
func (s *State) Trim(op Op) {
	taggedFields(reflect.ValueOf(op), func(field reflect.Value, version uint32) {
		if !s.Writes(version) && field.CanSet() {
			field.SetZero()
		}
	})
}

// newerOp is implemented by operations that were added after the base version of the log format. logVersion returns the
// version that introduced the operation.
type newerOp interface{ logVersion() uint32 }

// versionOf returns the oldest version of the Raft log format that can represent the given operation or snapshot. The
// result is at least buildinfo.BaseLogVersion.
func versionOf(value any) uint32 {
	needed := uint32(buildinfo.BaseLogVersion)
	if op, ok := value.(newerOp); ok {
		needed = max(needed, op.logVersion())
	}

	taggedFields(reflect.ValueOf(value), func(_ reflect.Value, version uint32) { needed = max(needed, version) })
	return needed
}

// taggedFields calls visit for every nonzero struct field within v that has a log:"N" tag, and passes N as the version.
func taggedFields(v reflect.Value, visit func(field reflect.Value, version uint32)) {
	switch v.Kind() {
	case reflect.Pointer:
		taggedFields(v.Elem(), visit)
	case reflect.Slice, reflect.Array:
		// Skip byte slices: they have no tags, and a manifest can take megabytes.
		if v.Type().Elem().Kind() == reflect.Uint8 {
			return
		}
		for i := range v.Len() {
			taggedFields(v.Index(i), visit)
		}
	case reflect.Map:
		for _, element := range v.Seq2() {
			taggedFields(element, visit)
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			if !encoded(field) || value.IsZero() {
				continue
			}
			if tag := field.Tag.Get("log"); tag != "" {
				// Ignore the error: TestLogSchema verifies that all tags are valid.
				version, _ := strconv.ParseUint(tag, 10, 32)
				visit(value, uint32(version))
			}
			taggedFields(value, visit)
		}
	}
}

// encoded reports whether encoding/json includes the struct field.
func encoded(field reflect.StructField) bool {
	return (field.IsExported() || field.Anonymous) && field.Tag.Get("json") != "-"
}
