package cli

import (
	"regexp"
	"strings"
	"testing"
)

func TestValidateExplainsSettings(t *testing.T) {
	args := []string{"validate", "../../examples/penguins/data/penguins.csv", "--target", "species", "--set", "data.test.fraction=0.3", "--explain"}
	text, err := typed(t, args...)
	for _, want := range []string{`data.test.fraction +0.3 +user`, `global_batch +32 +default +for \d+ training records`, `data.test.stratify=true`} {
		if err != nil || !regexp.MustCompile(want).MatchString(text) {
			t.Errorf("no %s in\n%s\n%v", want, text, err)
		}
	}

	text, err = typed(t, append(args, "--json")...)
	if want := `{"path":"data.test.fraction","value":"0.3","origin":"user"}`; err != nil || !strings.Contains(text, want) {
		t.Errorf("no %s in\n%s\n%v", want, text, err)
	}
}
