package cli

import (
	"bytes"
	"strings"
	"testing"
)

func TestTwoTablesKeepTheirModels(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv("LOCKSTEP_HOME", t.TempDir())
	train := func(table string, factor int) string {
		write(t, table, pricesCSV(factor))
		return typedLine(t, "train "+table+" --target price --workers 1 --threads 1 --set epochs=1")
	}

	train("sales.2025.csv", 1)
	first := contentOf(t, "sales.safetensors")
	out := train("sales.2026.csv", 2)
	if !strings.Contains(out, "moved to sales.2025.safetensors") || !bytes.Equal(contentOf(t, "sales.2025.safetensors"), first) {
		t.Errorf("the first model was not kept:\n%s", out)
	}
	if bytes.Equal(contentOf(t, "sales.safetensors"), first) {
		t.Error("the second model does not have the usual name")
	}
}
