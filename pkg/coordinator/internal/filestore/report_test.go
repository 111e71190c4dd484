package filestore

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestReportNamesEachKindOfMissingFile(t *testing.T) {
	inGroup(t, func(t *testing.T, g *group) {
		node, state := g.add("c1", 0, true), cluster.NewState()
		apply := func(op cluster.Op) string {
			time.Sleep(time.Second)
			id, err := state.Apply(cluster.Command{At: time.Now(), Op: op})
			g.must(err)
			return id
		}
		queue := func(op cluster.Submit, checkpoint cluster.Blob) string {
			op.Name = "job"
			op.Lanes, op.MinWorkers, op.MaxWorkers = 1, 1, 1
			id := apply(&op)
			apply(&cluster.Stored{Job: id, Key: id, Blob: checkpoint, Cursor: &cluster.Cursor{Step: 1}})
			return id
		}

		kept, lost := cluster.Blob(node.put("state")), cluster.Blob{SHA256: strings.Repeat("a", 64), Size: 1}
		queue(cluster.Submit{DataRoot: node.upload("rows"), Shards: "shards:" + lost.SHA256 + ":1"}, kept)
		upload := queue(cluster.Submit{DataRoot: "sha256:" + lost.SHA256 + ":1", Shards: "shards:" + lost.SHA256 + ":1"}, kept)
		text := queue(cluster.Submit{Texts: cluster.Texts{Spec: lost}}, kept)
		checkpoint := queue(cluster.Submit{DataRoot: "/data"}, lost)
		apply(&cluster.Reconcile{WentBack: true})

		r := &pb.ReportResponse{}
		node.ReportMissing(state, r)
		if !slices.Equal(r.MissingUploads, []string{upload, text}) || !slices.Equal(r.MissingCheckpoints, []string{checkpoint}) {
			t.Error(r)
		}
	})
}
