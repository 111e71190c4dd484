package worker

import (
	"strings"
	"testing"
)

func TestJobCannotReadTheDataDirectory(t *testing.T) {
	w, a := newWorker(t), realAssignment(t)
	w.config.DataDir = a.DataRoot
	if _, err := w.prepare(t.Context(), a); err == nil || !strings.Contains(err.Error(), "are private") {
		t.Error(err)
	}
}
