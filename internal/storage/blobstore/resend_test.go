package blobstore

import (
	"os"
	"testing"
)

// A machine notices that its copy is damaged only after it has sent most of it.
func TestSendReplacesADamagedBeginning(t *testing.T) {
	f, content := output(t, 1)
	s := newStore(t, 0)
	if err := os.WriteFile(s.path("parts", f.SHA256), []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := send(t, Output(f, content), serve(t, s, true)); err != nil {
		t.Fatal(err)
	}
	if err := readAll(s, f); err != nil {
		t.Error(err)
	}
}
