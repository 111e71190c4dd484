package coordinator

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	backups "github.com/lockstep-ml/lockstep/internal/workflow/backup"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// A coordinator starts from a copy of its data. A newer backup has a job and a revocation, and a worker the model of another job.
func TestReportAfterACopyAndARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, image, path := newGroup(t, 1), t.TempDir(), filepath.Join(t.TempDir(), "backup")
		j := newLoRAJob(g)
		g.stop("c1")
		if err := os.CopyFS(image, os.DirFS(g.dirs["c1"])); err != nil {
			t.Fatal(err)
		}
		g.start("c1", nil)
		j.succeed(g.leader())
		if _, err := g.nodes["c1"].c.propose(&cluster.Revoke{Name: "ben"}); err != nil {
			t.Fatal(err)
		}
		wantBackup(t, j.client, path, "", 1)
		g.stop("c1")
		g.dirs["c1"] = image
		g.start("c1", nil)
		var out strings.Builder
		if err := backups.Restore(g.ctx(), j.client, io.Discard, path); err != nil {
			t.Fatal(err)
		}
		j.downloads("the model", j.model, func(w io.Writer) error { return j.client.Download(g.ctx(), j.id, w) })

		w := g.connect(&pb.Hello{WorkerId: "w2", Held: []*pb.Held{{JobId: "late-2.x", ModelPath: "/models/late"}}})
		if recall := w.next().GetRecall(); !recall.GetKeep() || fmt.Sprint(recall.JobIds) != "[late-2.x]" {
			t.Errorf("the worker is asked %v", recall)
		}
		w.send(&pb.ConnectRequest{Message: &pb.ConnectRequest_Recalled{Recalled: &pb.Recalled{Receipts: [][]byte{nil, []byte("damaged")}}}})
		w.release()
		err := backups.Report(g.ctx(), j.client, &out)
		for _, want := range []string{"from a backup: 1 job (lora-1); revoked ben", "worker w2 has a model of an unknown job: copy /models/late", "known:\n  nothing"} {
			if !strings.Contains(out.String(), want) {
				t.Errorf("%v; the report lacks %q:\n%s", err, want, &out)
			}
		}
	})
}
