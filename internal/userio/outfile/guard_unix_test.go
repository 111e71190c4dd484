//go:build unix

package outfile

import (
	"fmt"
	"io"
	"os"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/data/dataset"
)

func TestGuardLeavesAPipeUnread(t *testing.T) {
	inFolder(t, map[string]string{"out.png": "x"})
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	fmt.Fprint(w, "a,b")
	w.Close()
	path := fmt.Sprint("/dev/fd/", r.Fd())
	err = Guard(t.Context(), Named("--out", "out.png", ""), Records(dataset.Spec{}, path), Model(path), Stdin(r))
	if left, _ := io.ReadAll(r); err != nil || string(left) != "a,b" {
		t.Errorf("%q is left: %v", left, err)
	}
}
