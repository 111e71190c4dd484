package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

// list describes the register as "name@version=root …".
func list(s *State) string {
	var all []string
	for _, d := range s.DataSets() {
		for _, v := range d.Versions {
			all = append(all, DataRef(d.Name, v.Number)+"="+v.Root)
		}
	}
	return strings.Join(all, " ")
}

func TestDataVersions(t *testing.T) {
	s := NewState()
	for _, c := range []struct {
		op        Op
		ref, want string
	}{
		{&AddData{Name: "b", Root: "x"}, "b@1", "b@1=x"},
		{&AddData{Name: "b", Root: "x"}, "b@1", "b@1=x"},
		{&AddData{Name: "a", Root: "x"}, "a@1", "a@1=x b@1=x"},
		{&AddData{Name: "b", Root: "y"}, "b@2", "a@1=x b@1=x b@2=y"},
		{&AddData{Name: "b", Root: "x"}, "b@3", "a@1=x b@1=x b@2=y b@3=x"}, // the old files are the newest again
		{&RemoveData{Name: "b", Version: 2}, "b", "a@1=x b@1=x b@3=x"},
		{&RemoveData{Name: "b"}, "b", "a@1=x"},
		{&AddData{Name: "b", Root: "x"}, "b@4", "a@1=x b@4=x"}, // a number never means other files
	} {
		if ref := must(t, s, c.op); ref != c.ref || list(s) != c.want {
			t.Errorf("%+v: %s, %s; want %s, %s", c.op, ref, list(s), c.ref, c.want)
		}
	}
	for name, version := range map[string]int{"b": 3, "a": 2, "c": 0} {
		if _, err := s.DataVersion(name, version); !errors.Is(err, ErrNoData) {
			t.Errorf("%s@%d: %v", name, version, err)
		}
	}
	text, err := s.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	again, err := Restore(bytes.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	must(t, again, &RemoveData{Name: "b"})
	must(t, again, &AddData{Name: "b", Root: "z"})
	if list(again) != "a@1=x b@5=z" || list(s) != "a@1=x b@4=x" {
		t.Errorf("restored: %s; before: %s", list(again), list(s))
	}
}

// A dataset stays while a job may still read it, and no job is queued for one that is gone.
func TestDataInUse(t *testing.T) {
	s := NewState()
	must(t, s, &AddData{Name: "a", Root: "x"})
	must(t, s, &AddData{Name: "a", Root: "y"})
	job := &Submit{Name: "j", Lanes: 1, MinWorkers: 1, MaxWorkers: 1, Data: "a@1"}
	id := must(t, s, job)
	for _, version := range []int{0, 1} {
		_, err := s.Apply(Command{At: startOf(), Op: &RemoveData{Name: "a", Version: version}})
		if !errors.Is(err, ErrPhase) || !strings.Contains(err.Error(), "job j-1 uses it") {
			t.Errorf("version %d: %v", version, err)
		}
	}
	if list(s) != "a@1=x a@2=y" || !slices.Equal(s.DataUsers("a@1"), []string{id}) || s.DataUsers("a@2") != nil {
		t.Errorf("%s, users %v", list(s), s.DataUsers("a@1"))
	}
	must(t, s, &RemoveData{Name: "a", Version: 2})
	must(t, s, &Cancel{Job: id})
	must(t, s, &RemoveData{Name: "a"})
	if _, err := s.Apply(Command{At: startOf(), Op: job}); !errors.Is(err, ErrNoData) || len(s.Jobs()) != 1 {
		t.Errorf("a job for removed data: %v", err)
	}
	if _, err := s.Apply(Command{At: startOf(), Op: &Resume{Job: id}}); !errors.Is(err, ErrNoData) {
		t.Errorf("resumed without its data: %v", err)
	}
}

func TestDataAreBounded(t *testing.T) {
	s := NewState()
	for i := range MaxDataVersions {
		must(t, s, &AddData{Name: "a", Root: fmt.Sprint(i)})
	}
	if _, err := s.Apply(Command{At: startOf(), Op: &AddData{Name: "b", Root: "x"}}); !errors.Is(err, ErrPhase) {
		t.Errorf("one more version: %v", err)
	}
	must(t, s, &RemoveData{Name: "a"})
	for i := range maxRemovedData + 5 {
		name := fmt.Sprintf("b%04d", i)
		must(t, s, &AddData{Name: name, Root: "x"})
		must(t, s, &RemoveData{Name: name})
	}
	if len(s.data) != maxRemovedData || list(s) != "" {
		t.Errorf("%d names are remembered, with %q", len(s.data), list(s))
	}
	for _, op := range []Op{&AddData{Root: "x"}, &AddData{Name: "a@1", Root: "x"}, &AddData{Name: "a"},
		&Submit{Name: "j", Lanes: 1, MinWorkers: 1, MaxWorkers: 1, Data: "a@x"}} {
		if _, err := s.Apply(Command{At: startOf(), Op: op}); !errors.Is(err, ErrInvalid) {
			t.Errorf("%+v: %v", op, err)
		}
	}
}
