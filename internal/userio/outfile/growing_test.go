package outfile

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestGuardRecognizesAnInputThatIsBeingWritten(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events.csv")
	other := filepath.Join(t.TempDir(), "other.csv")
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.WriteFile(other, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	file, err := os.OpenFile(path, os.O_RDWR|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()

	// Guard asks the inputs in order, so this one writes after Guard has seen the output, and before it sees the input.
	grow := func(context.Context, existing) string {
		if _, err := file.WriteString("1,2\n"); err != nil {
			t.Error(err)
		}
		return ""
	}
	for role, input := range map[string]Input{"the records": Files("the records", path), "standard input": Stdin(file)} {
		err := Guard(t.Context(), Named("--out", path, ""), grow, input)
		if err == nil || !strings.Contains(err.Error(), role) {
			t.Errorf("%s: got %v, want a refusal", role, err)
		}
	}
	if err := Guard(t.Context(), Named("--out", path, ""), grow, Files("the records", other)); err != nil {
		t.Errorf("a growing output that is not an input: %v", err)
	}
}
