package coordinator

import (
	"encoding/base64"
	"io"
	"testing"
	"testing/synctest"

	"google.golang.org/protobuf/proto"

	"github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/convert"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestJobHasTheResultOfItsModel(t *testing.T) { synctest.Test(t, testJobHasTheResultOfItsModel) }

func testJobHasTheResultOfItsModel(t *testing.T) {
	type epoch = pb.EpochResult
	start := &epoch{Epoch: -1, Kept: true, TestLoss: new(7.0)}
	best := &epoch{Epoch: 1, Kept: true, ValidationLoss: new(2.0), TestLoss: new(3.0), TestMetrics: map[string]float64{"accuracy": 0.5}}
	refitted := proto.CloneOf(best)
	refitted.RefitSteps = 30

	g := newGroup(t, 1)
	w := g.connect(&pb.Hello{WorkerId: "w1"})
	for name, c := range map[string]struct {
		history []*epoch
		want    *epoch
	}{
		"last":     {[]*epoch{{TrainLoss: 2}, {Epoch: 1, TrainLoss: 1}}, &epoch{Epoch: 1, TrainLoss: 1}},
		"restored": {[]*epoch{{Kept: true, Start: start}, best, {Epoch: 2}, {Epoch: 3, Start: start}}, best},
		"start":    {[]*epoch{{Start: &epoch{Epoch: -1, Kept: true}}, {Epoch: 1, Start: start}}, start},
		"refit":    {[]*epoch{{Kept: true}, best, {Epoch: 2, RefitSteps: 30}}, refitted},
	} {
		id := g.submit("c1", name)
		a := w.assignment()
		if got := g.get("c1", id).Result; got != nil {
			t.Errorf("%s: a result before the first epoch: %v", name, got)
		}

		for _, op := range []cluster.Op{&cluster.Done{Job: id, Generation: a.Generation, WeightsSHA: "beef", History: convert.FromHistory(c.history)}, &cluster.Archive{Job: id}} {
			if _, err := g.nodes["c1"].c.propose(op); err != nil {
				t.Fatal(err)
			}
			if got := g.get("c1", id).Result; !proto.Equal(got, c.want) {
				t.Errorf("%s, after %T: got %v, want %v", name, op, got, c.want)
			}
		}
		w.release()
	}
}

// The lines for grpcurl in docs/reference/api.md decode the parts of a model as one text.
func TestPartsOfADownloadJoinInBase64(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j := newLoRAJob(newGroup(t, 1))
		j.succeed("c1")
		stream, err := j.jobs("c1").Download(j.ctx(), &pb.DownloadRequest{JobId: j.id})
		text, parts := "", 0
		for ; err == nil; parts++ {
			var m *pb.DownloadResponse
			m, err = stream.Recv()
			text += base64.StdEncoding.EncodeToString(m.GetData())
		}
		if err != io.EOF || parts < 3 || text != base64.StdEncoding.EncodeToString(j.model.content) {
			t.Errorf("%d parts do not give the model: %v", parts, err)
		}
	})
}
