package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// The earlier jobs stand for those of older releases: they have an old mark, and lack today's default splitter.
func TestARepeatedCommandFindsTheJobOfAnEarlierRelease(t *testing.T) {
	tier.From(t, tier.CI)
	c, dir := newCluster(t, 1, 0), t.TempDir()
	rows := "a,y\n"
	for i := range 200 {
		rows += fmt.Sprintf("%d,%d.5\n", i*37%101, i*13%59)
	}
	noError(t, os.WriteFile(filepath.Join(dir, "rows.csv"), []byte(rows), 0o600))
	noError(t, os.WriteFile(filepath.Join(dir, "other.csv"), []byte(rows+"1,2\n"), 0o600))

	const written = "name: rows\ndata: {format: csv, train: rows.csv, target: y, test: {fraction: 0.2}}\n" +
		"model: [dense]\nloss: mse\noptimizer: adam\nepochs: 3\nglobal_batch: 8\n"
	const mark = "# lockstep: resolved with defaults 3\n"
	for _, test := range []struct {
		name, earlier, earlierDigest, now, digest string
		attaches, warns                           bool
	}{
		{name: "the same command", earlier: written, now: written, digest: "a", attaches: true},
		{name: "other workers", earlier: written, now: written + "workers: {max: 2}\n", attaches: true},
		{name: "another setting", earlier: written, now: written + "seed: 1\n", warns: true},
		{name: "a removed setting", earlier: written + "drop_last: true\n", now: written, warns: true},
		{name: "other data", earlier: written, now: strings.Replace(written, "rows.csv", "other.csv", 1), warns: true},
		{name: "the recorded command", earlier: written + "drop_last: true\n", earlierDigest: "a", now: written, digest: "a", attaches: true},
		{name: "another recorded command", earlier: written, earlierDigest: "a", now: written, digest: "b"},
	} {
		submit := func(text, digest string) *pb.SubmitResponse {
			answer, err := c.client.Submit(c.context(), &pb.SubmitRequest{JobYaml: []byte(text), DataRoot: dir, AttachKey: test.name, CallDigest: digest})
			noError(t, err)
			return answer
		}
		earlier, now := submit(test.earlier+mark, test.earlierDigest), submit(test.now, test.digest)

		if attaches := now.JobId == earlier.JobId; attaches != test.attaches {
			t.Errorf("%s has got %s after %s", test.name, now.JobId, earlier.JobId)
		}
		if warns := strings.Contains(strings.Join(now.Notes, "\n"), "`lockstep watch "+earlier.JobId+"`"); warns != test.warns {
			t.Errorf("%s has the notes %q", test.name, now.Notes)
		}
	}
}
