package coordinator

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/lockstep-ml/lockstep/internal/format/safetensors"
	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/auth"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestSubmitAgainUsesTheOldData(t *testing.T) { synctest.Test(t, testSubmitAgainUsesTheOldData) }

func testSubmitAgainUsesTheOldData(t *testing.T) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	g, certs := newTLSGroup(t, map[string]secure.Role{"sue": secure.Submit, "ada": secure.Admin})
	leader, dir := g.nodes[g.leader()].c, t.TempDir()
	leader.checker.Prepare = leader.checker.Receive
	page := leader.webBackend()
	send := func(name string, content []byte) string {
		must(os.WriteFile(filepath.Join(dir, name), content, 0o600))
		p, err := blobstore.Pack(t.Context(), dir, []string{filepath.Join(dir, name)}, func(int64, int64) {})
		must(err)
		_, err = p.Send(g.ctx(), g.as(certs, "sue", g.leader()), func(int64, int64) {})
		must(err)
		return p.ID
	}
	submit := func(user, root string, set ...string) string {
		made, err := pb.NewJobsClient(g.as(certs, user, g.leader())).Submit(g.ctx(), &pb.SubmitRequest{JobYaml: []byte(flatsJob), DataRoot: root, Overrides: set})
		must(err)
		return made.JobId
	}
	again := func(who auth.Caller, id, want string) {
		t.Helper()
		old, err := leader.fsm.Job(id)
		must(err)
		root, err := page.DataRoot(id)
		must(err)
		made, err := page.Submit(context.WithValue(g.ctx(), auth.VisitorKey{}, who), &pb.SubmitRequest{JobYaml: old.Spec, DataRoot: root})
		if want != "" || err != nil {
			if err == nil || want == "" || !strings.Contains(err.Error(), want) {
				t.Errorf("%s submits %s again: %v, want %q", who.Name, id, err, want)
			}
		} else if j, _ := leader.fsm.Job(made.JobId); j.Owner != who.Name || string(j.TrainManifest) != string(old.TrainManifest) {
			t.Errorf("%s submits %s again: the owner is %s, or the data differ", who.Name, id, j.Owner)
		}
	}
	sue, ben, ada := auth.Caller{Role: secure.Submit, Name: "sue"}, auth.Caller{Role: secure.Submit, Name: "ben"}, auth.Caller{Role: secure.Admin, Name: "ada"}

	upload := send("train.csv", []byte(flats))
	uploaded, inFolder := submit("sue", upload, "data.name=null"), submit("ada", dir, "data.name=null")
	again(sue, uploaded, "")
	again(ben, uploaded, "another user uploaded them: choose the files on your machine")
	again(ada, inFolder, "")
	again(ben, inFolder, "may not read")

	set := flatsUpload(t, "")
	_, err := set.Send(g.ctx(), g.as(certs, "sue", g.leader()), func(int64, int64) {})
	must(err)
	_, err = pb.NewDataSetsClient(g.as(certs, "sue", g.leader())).Add(g.ctx(), &pb.AddDataRequest{Name: "flats", DataRoot: set.ID})
	must(err)
	again(ben, submit("sue", "/"), "")
	var weights bytes.Buffer
	must(safetensors.Write(&weights, []safetensors.Tensor{{Name: "out.bias", Shape: []int{1}, F32: []float32{1}}}, nil))
	again(sue, submit("sue", send("w.safetensors", weights.Bytes()), "start.weights=w.safetensors"), "")

	gone := &pb.SubmitRequest{JobYaml: []byte(flatsJob), Overrides: []string{"data.name=null"}, DataRoot: flatsUpload(t, "1,2\n").ID}
	if _, err := page.Submit(context.WithValue(g.ctx(), auth.VisitorKey{}, sue), gone); err == nil || !strings.Contains(err.Error(), "no longer on the cluster") {
		t.Errorf("an upload that is gone: %v", err)
	}
	if _, err := page.DataRoot("deleted-1"); err == nil || !strings.Contains(err.Error(), "choose the files on your machine") {
		t.Errorf("a job that is gone: %v", err)
	}
}
