//go:build unix

package hub

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestCacheWithoutAWritableHome(t *testing.T) {
	temp, home := t.TempDir(), t.TempDir()
	t.Setenv("TMPDIR", temp)
	readOnly := filepath.Join(home, ".cache/huggingface/hub")
	check(t, os.MkdirAll(readOnly, 0o700))
	check(t, os.Chmod(readOnly, 0o500))

	for _, c := range []struct {
		env   map[string]string
		below string
	}{
		{map[string]string{}, temp},
		{map[string]string{"HOME": os.DevNull}, temp},
		{map[string]string{"HOME": home}, readOnly},
		{map[string]string{"HF_HOME": os.DevNull}, os.DevNull}, // the user's choice is reported, not replaced
	} {
		if got := ConfigFromEnv(func(name string) string { return c.env[name] }).CacheDir; !strings.HasPrefix(got, c.below) {
			t.Errorf("%v: the cache is %q, want it in %s", c.env, got, c.below)
		}
	}
}
