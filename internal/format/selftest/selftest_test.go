package selftest

import (
	"strings"
	"testing"
)

func TestKnownAnswers(t *testing.T) {
	for _, c := range checks() {
		if got := c.answer(); got != c.want {
			t.Errorf("%s has the digest %s, want %s", c.name, got, c.want)
		}
	}
	if err := Run(); err != nil {
		t.Error(err)
	}
}

func TestWrongAnswerIsNamed(t *testing.T) {
	for i, c := range checks() {
		wrong := checks()
		wrong[i].write = pixels("missing")

		err := run(wrong)
		if err == nil || !strings.Contains(err.Error(), "self-test for "+c.name+", so") || !strings.Contains(err.Error(), "build it with Go 1.27") {
			t.Errorf("%s: got %v, want its name and the remedy", c.name, err)
		}
	}
}

func BenchmarkRun(b *testing.B) {
	for b.Loop() {
		_ = Run()
	}
}
