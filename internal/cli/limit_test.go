package cli

import (
	"strings"
	"testing"
)

func TestLimitFlags(t *testing.T) {
	for _, text := range []string{"-1", "", "many", "3000000000"} {
		if _, err := typed(t, "cluster", "limit", "anna", "--max-jobs", text); err == nil || !strings.Contains(err.Error(), "or none to lift") {
			t.Errorf("--max-jobs %q: %v", text, err)
		}
	}
}
