package client

import (
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/storage/pathscope"
)

// A right hash spares reading the file, and a wrong one changes nothing.
func TestStatedHashes(t *testing.T) {
	root, content := t.TempDir(), make([]byte, 1<<20+1)
	path, ids := filepath.Join(root, "weights"), map[string]bool{}
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	for sum, reads := range map[string]bool{"": true, strings.Repeat("0", 64): true, fmt.Sprintf("%x", sha256.Sum256(content)): false} {
		c, _ := storing(t, 0, 0)
		read := false
		id, err := c.SendData(pathscope.WithHashes(testContext(t), map[string]string{path: sum}), root, []string{path},
			func(doing string, _, _ int64) { read = read || doing == "reading" })
		if ids[id] = true; err != nil || read != reads || len(ids) > 1 {
			t.Errorf("stated %q: error %v, read: %v, uploads: %v", sum, err, read, ids)
		}
	}
}
