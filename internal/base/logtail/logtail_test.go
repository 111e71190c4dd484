package logtail

import (
	"fmt"
	"strings"
	"testing"

	"go.uber.org/zap"
)

func TestOldLinesAreDropped(t *testing.T) {
	var b Buffer
	for i := range 20000 {
		fmt.Fprintf(&b, "line %d\n", i)
	}
	text := b.String()
	if len(text) > Size || len(text) < Size-20 || !strings.HasPrefix(text, "line ") || !strings.HasSuffix(text, "line 19999\n") {
		t.Errorf("kept %d bytes, beginning with %.20q", len(text), text)
	}

	// A reader that has fallen behind gets all that is left, and each byte only once.
	var copied Buffer
	for piece, next := b.From(5, 1000); len(piece) > 0; piece, next = b.From(next, 1000) {
		fmt.Fprintf(&copied, "%s", piece)
	}
	if copied.String() != text {
		t.Error("the copy differs")
	}
}

func TestHugeLineIsCutToValidText(t *testing.T) {
	var b Buffer
	fmt.Fprintln(&b, strings.Repeat("é", Size))
	if want := "?" + strings.Repeat("é", Size/2-1) + "\n"; b.String() != want {
		t.Errorf("got %d bytes, beginning with %.5q", len(b.String()), b.String())
	}
}

func TestTeeHasItsOwnLevel(t *testing.T) {
	var b Buffer
	log := b.Tee(zap.NewNop()).With(zap.String("job", "a-1"))
	log.Debug("detail")
	log.Info("started")
	if text := b.String(); strings.Count(text, "\n") != 1 || !strings.HasSuffix(text, "Z\tinfo\tstarted\t{\"job\": \"a-1\"}\n") {
		t.Errorf("got %q", text)
	}
}
