package checkpoint

import (
	"bytes"
	"errors"
	"io"
	"testing"
)

func TestRelabeledCheckpointIsThatOfTheOtherJob(t *testing.T) {
	var old, want bytes.Buffer
	state := sample(1, 2)
	_, size, errOld := Encode(&old, state)
	state.Job = "sha256:5678"
	wantDigest, _, errWant := Encode(&want, state)
	file := io.NewSectionReader(bytes.NewReader(old.Bytes()), 0, size)
	content, digest, err := Relabel(file, state.Job)
	if err := errors.Join(errOld, errWant, err); err != nil {
		t.Fatal(err)
	}

	if got, err := io.ReadAll(content); err != nil || !bytes.Equal(got, want.Bytes()) {
		t.Errorf("the copy differs from the checkpoint that the other job would save; error: %v", err)
	}
	if digest != wantDigest {
		t.Errorf("the digest is %s, want %s", digest, wantDigest)
	}

	// A new checksum must not hide damage.
	old.Bytes()[size-40]++
	if _, _, err := Relabel(file, state.Job); !errors.Is(err, ErrCorrupt) {
		t.Errorf("for a damaged checkpoint, the error is %v", err)
	}
}
