package job

import (
	"fmt"
	"strings"
	"testing"
)

func TestProblemsShortenLongTexts(t *testing.T) {
	long := strings.Repeat("ä", 5000)
	for _, c := range []struct {
		text, want string
		overrides  []string
	}{
		{text: long, want: `ää…"`},
		{text: "name: " + long, want: `ää…" and has no field`, overrides: []string{"name[0]=x"}},
		{text: "{data: {train: " + long + "}, epochs: many, model: " + long + "}", want: "| " + strings.Repeat(" ", 120) + "^"},
	} {
		_, err := Decode("job.yaml", []byte(c.text), c.overrides)
		if got := fmt.Sprint(err); !strings.Contains(got, c.want) || strings.Contains(got, long[:400]) {
			t.Errorf("got %.1500s\nwant %s, and no long text", got, c.want)
		}
	}
}
