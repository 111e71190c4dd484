package sim

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"google.golang.org/grpc"

	replicated "github.com/lockstep-ml/lockstep/internal/cluster"
	"github.com/lockstep-ml/lockstep/internal/transport/join"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// storedModel has the hash of a model, and those of the files in which it is stored.
type storedModel struct {
	sha256 string
	files  []string
}

// filesOf returns the hashes of the files that the replicated state names for a job's model.
func (o *operator) filesOf(job string) (files []string) {
	packed, _, err := o.admin.Backup(o.ctx())
	o.must(err)
	text, err := gzip.NewReader(bytes.NewReader(packed))
	o.must(err)
	state, err := replicated.Restore(text)
	o.must(err)
	j, err := state.Job(job)
	o.must(err)
	for _, b := range j.ModelBlobs() {
		files = append(files, b.SHA256)
	}
	return files
}

func (o *operator) pathOf(file string, s *server) string {
	return filepath.Join(o.dataDir(s), "sent", "files", file)
}

// committed notes models that the cluster has just called durable.
func (o *operator) committed(models map[string]storedModel) {
	maps.Copy(o.stored, models)
	for _, m := range models {
		for _, file := range m.files {
			o.onQuorum(file)
		}
	}
}

// onQuorum checks that a quorum of the coordinators has an intact copy of a file. They must keep it from now on.
func (o *operator) onQuorum(file string) {
	o.copies[file] = slices.DeleteFunc(slices.Clone(o.group), func(s *server) bool {
		text, _ := os.ReadFile(o.pathOf(file, s)) // a missing file has another hash
		return fmt.Sprintf("%x", sha256.Sum256(text)) != file
	})
	if n := len(o.copies[file]); n <= len(o.group)/2 {
		o.t.Errorf("only %d of %d coordinators have the file %s", n, len(o.group), file)
	}
}

func (o *operator) loseCopy(file string, s *server) { o.copies[file] = without(o.copies[file], s) }

// promised reports whether the operator has spared a copy of each file of a model.
func (o *operator) promised(m storedModel) bool {
	return !slices.ContainsFunc(m.files, func(file string) bool { return len(o.copies[file]) == 0 })
}

// forfeited returns the jobs whose models the cluster may have lost.
func (o *operator) forfeited() []*pb.Job {
	jobs, err := o.admin.Jobs(o.ctx())
	o.must(err)
	return slices.DeleteFunc(jobs, func(j *pb.Job) bool {
		m, known := o.stored[j.Id]
		return known && o.promised(m)
	})
}

// checkDownloads downloads every model. One that may be lost must be right too, or be refused in time.
func (o *operator) checkDownloads() {
	for job, m := range o.stored {
		ctx, h := o.ctx(), sha256.New()
		err := o.admin.Download(ctx, job, h)
		if got := fmt.Sprintf("%x", h.Sum(nil)); err == nil && got != m.sha256 {
			o.t.Errorf("the model of %s has the hash %s, want %s", job, got, m.sha256)
		} else if err != nil && (o.promised(m) || ctx.Err() != nil) {
			o.t.Errorf("download the model of %s: %v", job, err)
		}
	}
}

// checkAccess checks that every coordinator admits the member, and nobody who was revoked.
func (o *operator) checkAccess() {
	o.checkRevoked(o.group...)
	for _, s := range o.group {
		if err := o.enter(o.member, s); err != nil {
			o.t.Errorf("%s refuses a member: %v", s.id, err)
		}
	}
}

func (o *operator) checkRevoked(at ...*server) {
	for _, s := range at {
		for _, id := range o.revoked {
			if o.enter(id, s) == nil {
				o.t.Errorf("%s admits %s, who was revoked", s.id, id.Record().Name)
			}
		}
	}
}

// enter makes a call that users and workers may make, and that a coordinator answers without a leader.
func (o *operator) enter(id *join.Identity, s *server) error {
	options, err := secure.DialOptions(id.Security(o.desk()))
	o.must(err)
	conn, err := grpc.NewClient(s.address, options...)
	o.must(err)
	defer conn.Close()
	_, err = pb.NewFilesClient(conn).Missing(o.ctx(), &pb.MissingRequest{})
	return err
}

// awaitReady waits until the leader lists exactly the operator's coordinators, at their addresses and with all files.
func (o *operator) awaitReady() {
	for deadline := time.Now().Add(recovery); ; time.Sleep(200 * time.Millisecond) {
		nodes, err := o.admin.Nodes(o.ctx())
		o.must(err)
		if len(nodes.Coordinators) == len(o.group) && !slices.ContainsFunc(nodes.Coordinators, func(c *pb.Coordinator) bool {
			return !c.Alive || c.Trouble != "" || c.Backlog != nil || c.Address != o.peers[c.Id]
		}) {
			return
		}
		if time.Now().After(deadline) {
			o.t.Fatalf("want the coordinators %v: %v", o.peers, nodes.Coordinators)
		}
	}
}
