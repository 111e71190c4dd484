package prepare

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/lockstep-ml/lockstep/pkg/job"
)

func TestTargetsMustBeDistributions(t *testing.T) {
	for _, c := range []struct{ last, normalise, want string }{
		{"0.1,0.9", "none", ""},
		{"0.1,0.5", "none", `record 5: kl_divergence .*at least 0.*sum to 1\b.* 0\.6\b`},
		{"0.1,0.9", "standard", "normalise_target=none"},
	} {
		root := t.TempDir()
		if err := os.WriteFile(filepath.Join(root, "t.csv"), []byte("x,a,b\n1,1,0\n2,0.5,0.5\n3,0.2,0.8\n4,0,1\n5,"+c.last+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
		spec, err := job.Decode("job.yaml", []byte("name: kl\ndata: {format: csv, train: t.csv, target: [a, b], normalise_target: "+c.normalise+
			"}\nmodel: [{dense: 2}]\nloss: kl_divergence\noptimizer: sgd\nepochs: 1\nglobal_batch: 2\nlanes: 1\n"), nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := New(t.Context(), spec, root); (err == nil) != (c.want == "") || !regexp.MustCompile(c.want).MatchString(fmt.Sprint(err)) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
