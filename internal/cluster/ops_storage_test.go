package cluster

import (
	"errors"
	"slices"
	"testing"
)

func TestModelInParts(t *testing.T) {
	s, id := running(t)
	model, parts := Blob{"model", 101}, []Blob{{"delta", 1}, {"base", 100}}
	stored := &Stored{Job: id, Key: s.find(id).Key, Blob: model, Parts: &parts}
	for _, op := range []Op{stored, &Done{Job: id, Generation: s.find(id).Generation, WeightsSHA: model.SHA256}, &Archive{Job: id}} {
		must(t, s, op)
	}
	s = restored(t, s)
	if j := s.find(id); !slices.Equal(j.Blobs(), parts) || j.StoredBytes() != 1 || j.LacksModel() {
		t.Errorf("the archived job needs %v, of which %d bytes are its own", j.Blobs(), j.StoredBytes())
	}
	if must(t, s, &Lost{Job: id, Blob: parts[1]}); !s.find(id).LacksModel() {
		t.Error("the model has survived its base")
	}
	if err := (&Stored{Job: id, Key: stored.Key, Blob: model, Parts: &parts, Cursor: &Cursor{}}).Wanted(s.find(id)); !errors.Is(err, ErrInvalid) {
		t.Errorf("parts of a checkpoint: %v", err)
	}
	if must(t, s, stored); s.find(id).LacksModel() {
		t.Error("the model is lost although its parts are back")
	}
}
