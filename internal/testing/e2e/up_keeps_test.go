package e2e

import (
	"path/filepath"
	"regexp"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

func TestPlainUpKeepsItsModels(t *testing.T) {
	tier.From(t, tier.CI)
	h := newHomes(t, 0)
	up := func() (address string) {
		output := h.serve("first", "Ctrl-C", "up", "--port", "0", "--workers", "1", "--threads", "1")
		return regexp.MustCompile(`http://(\S+)`).FindStringSubmatch(output)[1]
	}

	address := up()
	id := h.run("first", "", "submit", jobFile, "--set", "epochs=1", "-c", address)
	h.run("first", "", "watch", id, "-c", address)
	h.interrupt("first")

	h.run("first", "", "download", id, "-c", up(), "--out", filepath.Join(h.dir, "model.safetensors"))
}
