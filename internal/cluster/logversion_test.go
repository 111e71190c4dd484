package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/base/buildinfo"
)

// schema describes the JSON of one log version, with a line for each operation and struct.
type schema struct {
	t       *testing.T
	version uint32
	lines   map[string]bool
	seen    map[reflect.Type]bool
}

func (s schema) add(typ reflect.Type) {
	if s.seen[typ] {
		return
	}
	s.seen[typ] = true

	switch typ.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		s.add(typ.Elem())
	case reflect.Interface:
		s.t.Errorf("%s hides its fields from this test", typ)
	case reflect.Struct:
		line := typ.String()
		for field := range typ.Fields() {
			if encoded(field) && s.has(field) {
				line += fmt.Sprintf("; %s %s %s", field.Name, field.Type, field.Tag.Get("json"))
				s.add(field.Type)
			}
		}
		s.lines[strings.TrimSpace(strings.ReplaceAll(line, "cluster.", ""))] = true
	}
}

// has reports whether the version has a field, and checks its tags.
func (s schema) has(field reflect.StructField) bool {
	tag, tagged := field.Tag.Lookup("log")
	if !tagged {
		return true
	}

	version, err := strconv.Atoi(tag)
	if err != nil || version > buildinfo.LogVersion {
		s.t.Errorf("%s has the log version %q", field.Name, tag)
	}
	if !strings.HasSuffix(field.Tag.Get("json"), ",omitzero") {
		s.t.Errorf("%s needs omitzero, because older coordinators reject its name", field.Name)
	}
	return uint32(version) <= s.version
}

// What a released version can hold never changes. When LogVersion rises, -update records the version before it.
func TestLogSchema(t *testing.T) {
	for version := uint32(buildinfo.BaseLogVersion); version < buildinfo.LogVersion; version++ {
		s := schema{t, version, map[string]bool{}, map[reflect.Type]bool{}}
		s.add(reflect.TypeFor[header]())
		s.add(reflect.TypeFor[snapshot]())
		for _, op := range operations() {
			if upgrade, ok := op.(*Upgrade); ok {
				upgrade.LogVersion = buildinfo.BaseLogVersion + 1
			}
			if versionOf(op) <= version {
				s.lines["operation "+op.kind()] = true
				s.add(reflect.TypeOf(op))
			}
		}
		got := strings.Join(slices.Sorted(maps.Keys(s.lines)), "\n") + "\n"

		file := fmt.Sprintf("testdata/log%d.txt", version)
		want, err := os.ReadFile(file)
		if errors.Is(err, os.ErrNotExist) && *update {
			want = []byte(got)
			err = os.WriteFile(file, want, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(string(want), got); diff != "" {
			t.Errorf("log version %d has changed; mark what is new as logversion.go says (-want +got):\n%s", version, diff)
		}
	}
}

type futureOp struct{ Pass }

func (*futureOp) logVersion() uint32 { return 5 }

func TestNewerEntriesWaitForTheUpgrade(t *testing.T) {
	old, upgraded := NewState(), NewState()
	must(t, upgraded, &Upgrade{LogVersion: 5})
	must(t, upgraded, &Upgrade{LogVersion: 4}) // has no effect

	nested := &Reconcile{State: snapshot{Jobs: []*Job{{ID: "a-1", Members: []Member{{}, {Release: "0.8"}}}}}}
	for _, op := range []Op{&Submit{MinLevel: 10}, nested, &futureOp{}} {
		if err := old.Allows(op); !errors.Is(err, ErrLogVersion) {
			t.Errorf("%T before the upgrade: %v", op, err)
		}
		if err := upgraded.Allows(op); err != nil {
			t.Errorf("%T after it: %v", op, err)
		}
		if entry, err := (Command{Op: op}).Encode(); err != nil || !bytes.HasPrefix(entry, []byte(`{"v":5,`)) {
			t.Errorf("%s, %v", entry, err)
		}
	}

	old.Trim(nested)
	if err := old.Allows(nested); err != nil || nested.State.Jobs[0].ID != "a-1" {
		t.Errorf("trimmed to %+v: %v", nested.State.Jobs[0], err)
	}
}

func TestSnapshotsKeepToTheLogVersion(t *testing.T) {
	s := NewState()
	must(t, s, &Submit{Name: "a", Lanes: 1, MinWorkers: 1, MaxWorkers: 1, MinLevel: 10})
	if _, err := s.Snapshot(); !errors.Is(err, ErrLogVersion) {
		t.Errorf("a newer field before the upgrade: %v", err)
	}

	must(t, s, &Upgrade{LogVersion: 5})
	text, err := s.Clone().Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	if restored, err := Restore(bytes.NewReader(text)); err != nil || restored.LogVersion() != 5 {
		t.Errorf("restored %+v, %v", restored, err)
	}

	text = bytes.Replace(text, []byte(`"log_version":5`), []byte(`"unknown":1,"log_version":99`), 1)
	if _, err := Restore(bytes.NewReader(text)); !strings.Contains(fmt.Sprint(err), "newer release") {
		t.Errorf("a snapshot of a later release: %v", err)
	}
}
