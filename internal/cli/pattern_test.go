package cli

import (
	"fmt"
	"strings"
	"testing"
)

func TestPatternWithoutATarget(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "jan.csv", pricesCSV(1))

	for _, pattern := range []string{"pets/*/train", "*.csv"} {
		out, err := typed(t, "validate", pattern, "--test", "pets/*/test")
		if said := fmt.Sprint(out, err); !strings.Contains(said, pattern+" is a wildcard pattern") || strings.Contains(said, "ignored") {
			t.Errorf("%s: %s", pattern, said)
		}
	}
	typedLine(t, "validate *.csv --target price")
}
