package sim

import (
	"bytes"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing/synctest"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/disktest"
	"github.com/lockstep-ml/lockstep/internal/workflow/backup"
	"github.com/lockstep-ml/lockstep/pkg/coordinator"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// train adds a model. All but the first start from the first, and so are stored as deltas of one base.
// The worker then loses its copies, so that they cannot hide a loss.
func (o *operator) train() {
	o.serial++
	base := filepath.Join(o.dir, "base.safetensors")
	files := []string{filepath.Join(o.dir, "train.csv")}
	r := &pb.SubmitRequest{JobYaml: []byte(strings.Replace(shortJob, "4096", "65536, name: frozen", 1) + "groups: [{match: frozen.weight, lr_factor: 0}]"), Overrides: []string{fmt.Sprint("seed=", o.serial)}}
	if len(o.stored) > 0 {
		files, r.Overrides = append(files, base), append(r.Overrides, "start.weights=base.safetensors")
	}
	o.t.Log("train", r.Overrides)
	w := o.machines["w1"]
	o.start(w)
	var err error
	r.DataRoot, err = o.admin.SendData(o.ctx(), o.dir, files, nil)
	o.must(err)
	answer, err := o.admin.Submit(o.ctx(), r)
	o.must(err)
	m := storedModel{finish(o.t, o.admin.Client, answer.JobId), o.filesOf(answer.JobId)}
	if len(m.files) != len(files) {
		o.t.Fatalf("%s is stored in %d files, want %d", answer.JobId, len(m.files), len(files))
	}
	if len(o.stored) == 0 {
		var model bytes.Buffer
		o.must(o.admin.Download(o.ctx(), answer.JobId, &model))
		o.must(os.WriteFile(base, model.Bytes(), 0o644))
	}
	o.terminate(fault{who: w.id})
	for _, file := range disktest.Files(filepath.Join(w.disk, "data")) {
		o.must(os.Remove(file))
	}
	o.committed(map[string]storedModel{answer.JobId: m})
}

// revoke lets a user or a worker join, and revokes it.
func (o *operator) revoke() {
	name := fmt.Sprint("guest", len(o.revoked))
	r := draw(o.dice, []*pb.CreateTokenRequest{{Role: "worker"}, {Role: "admin", User: name}})
	o.t.Log("revoke", r.Role, name)
	id := o.admit(r, name, filepath.Join(o.dir, name))
	o.must(o.enter(id, o.group[0]))
	o.must(o.admin.Revoke(o.ctx(), &pb.RevokeRequest{Name: name}))
	o.revoked = append(o.revoked, id)
	time.Sleep(followerLag)
}

// followerLag is the time in which followers apply what the leader has committed.
const followerLag = 300 * time.Millisecond

// dismissalLag is the time in which a coordinator that has missed its removal misses its leader, and asks the others.
const dismissalLag = 5 * time.Second

func (o *operator) backupFile() string { return filepath.Join(o.dir, "jobs.backup") }

// backUp always writes the same file, as cron would. If it fails for a lost model, the file must keep what it had.
func (o *operator) backUp() {
	err := backup.Save(o.ctx(), o.admin.Client, io.Discard, o.backupFile(), true)
	o.t.Log("back up:", err)
	if err == nil {
		o.saved, o.savedRevocations = maps.Clone(o.stored), len(o.revoked)
	} else if len(o.forfeited()) == 0 {
		o.t.Fatal(err)
	}
}

// restore loses all coordinators, and gives the backup to new ones, at the same addresses or others.
func (o *operator) restore() {
	var hosts []string
	for _, s := range o.group {
		o.kill(fault{who: s.id})
		s.out, hosts = true, append(hosts, s.host())
	}
	o.bootstrap(draw(o.dice, []int{1, 3}), draw(o.dice, [][]string{hosts, nil}))
	o.awaitReady()
	o.checkRevoked(o.group...)
	clear(o.stored)
	clear(o.copies)
	o.restoreModels()
	for _, id := range o.revoked[o.savedRevocations:] { // as the manual says
		o.must(o.admin.Revoke(o.ctx(), &pb.RevokeRequest{Name: id.Record().Name}))
	}
	time.Sleep(followerLag)
}

// restoreModels gives the backup to the present cluster.
func (o *operator) restoreModels() {
	o.t.Log("restore", slices.Sorted(maps.Keys(o.saved)))
	o.must(backup.Restore(o.ctx(), o.admin.Client, io.Discard, o.backupFile()))
	o.committed(o.saved)
}

func (o *operator) grow() { o.addServer(o.newServer("")) }

// addServer adds a coordinator over a link on which the files take longer than the Raft log.
func (o *operator) addServer(s *server) {
	o.t.Log("add", s.id, s.address)
	s.peers, s.joins = o.peers, true
	o.net.Rate(s.host(), 200e3)
	o.boot(s)
	o.checkRevoked(s)
	o.must(o.admin.AddCoordinator(o.ctx(), s.id, s.address))
	o.setGroup(append(o.group, s))
	for file, holders := range o.copies {
		if len(holders) > 0 {
			o.copies[file] = append(holders, s)
		}
	}
}

// outgrow grows to at least three coordinators, and loses the oldest at once.
func (o *operator) outgrow() {
	for o.grow(); len(o.group) < 3; {
		o.grow()
	}
	o.loseServer(o.group[0], func() {})
}

// shrink removes a running coordinator, which must hand over what only it has.
func (o *operator) shrink() {
	if len(o.group) == 1 {
		o.grow()
	}
	o.removeServer(draw(o.dice, o.group))
}

func (o *operator) removeServer(s *server) {
	o.t.Log("remove", s.id)
	s.now.removed = true
	o.must(o.admin.RemoveCoordinator(o.ctx(), s.id))
	if o.enter(o.member, s) == nil {
		o.t.Errorf("%s still serves users, although it learns of no revocations", s.id)
	}
	o.halt(s)
	s.out = true
	o.setGroup(without(o.group, s))
	for file, holders := range o.copies {
		if len(holders) > 0 {
			o.onQuorum(file)
		}
	}
}

func without(all []*server, s *server) []*server {
	return slices.DeleteFunc(slices.Clone(all), func(other *server) bool { return other == s })
}

// loseServer loses one of several coordinators with its disk, calls meanwhile, and repairs the group as the manual says.
func (o *operator) loseServer(s *server, meanwhile func()) {
	o.t.Log("lose", s.id)
	o.kill(fault{who: s.id})
	s.out = true
	o.setGroup(without(o.group, s))
	for file := range o.copies {
		o.loseCopy(file, s)
	}
	meanwhile()
	if last := o.group[0]; len(o.group) == 1 {
		o.t.Log("forget the others of", last.id)
		o.terminate(fault{who: last.id})
		_, err := coordinator.ForgetOthers(o.config(last))
		o.must(err)
		o.boot(last)
		o.awaitReady()
		return
	}
	err := o.admin.RemoveCoordinator(o.ctx(), s.id)
	if err != nil && strings.Contains(err.Error(), "only copy") && len(o.forfeited()) > 0 {
		o.restoreModels()
		o.giveUp()
		err = o.admin.RemoveCoordinator(o.ctx(), s.id)
	}
	o.must(err)
}

// giveUp deletes the jobs whose models neither the cluster nor the backup has.
func (o *operator) giveUp() {
	jobs, err := o.admin.Jobs(o.ctx())
	o.must(err)
	for _, j := range jobs {
		if m, known := o.stored[j.Id]; !known || !o.promised(m) {
			o.must(o.admin.Delete(o.ctx(), j.Id))
			delete(o.stored, j.Id)
		}
	}
}

// replaceDisk gives a coordinator an empty disk. The operator may first start it without --join.
func (o *operator) replaceDisk() {
	if len(o.group) == 1 {
		o.grow()
	}
	old := draw(o.dice, o.group)
	o.loseServer(old, func() {
		if o.coin() {
			twin := o.newServer(old.host())
			o.t.Log("start", twin.id, "alone by mistake")
			o.boot(twin)
			o.checkRevoked(twin)
			o.kill(fault{who: twin.id})
			twin.out = true
		}
	})
	o.addServer(o.newServer(old.host()))
}

// move restarts a coordinator at a new address. The others keep their --peers.
func (o *operator) move() {
	s := draw(o.dice, o.group)
	o.halt(s)
	s.address = o.newHost() + ":7400"
	o.t.Log("move", s.id, "to", s.address)
	o.boot(s)
	o.setGroup(o.group)
	o.awaitReady()
	time.Sleep(1500 * time.Millisecond) // as `cluster ready` does; the others save the address within half a second
}

// rename restarts a coordinator under a new host name.
func (o *operator) rename() {
	s := draw(o.dice, o.group)
	o.t.Log("rename the host of", s.id)
	o.halt(s)
	s.hostName += ".example"
	o.boot(s)
	o.awaitReady()
}

// damageFile changes, truncates or deletes one file of a model, on any number of coordinators.
func (o *operator) damageFile() {
	job := draw(o.dice, slices.Sorted(maps.Keys(o.stored)))
	part, how := o.dice.IntN(len(o.stored[job].files)), draw(o.dice, []string{"change", "truncate", "delete"})
	file := o.stored[job].files[part]
	synctest.Wait()
	for _, i := range o.dice.Perm(len(o.group))[o.dice.IntN(len(o.group)):] {
		s := o.group[i]
		o.t.Log(how, "file", part, "of", job, "on", s.id)
		o.loseCopy(file, s)
		path := o.pathOf(file, s)
		switch text, _ := os.ReadFile(path); {
		case len(text) == 0: // it is lost already
		case how == "delete":
			o.must(os.Remove(path))
		case how == "truncate":
			o.must(os.Truncate(path, int64(len(text)/2)))
		default:
			text[len(text)/2]++
			o.must(os.WriteFile(path, text, 0o600))
		}
	}
	if o.coin() { // before a download finds the damage
		draw(o.dice, []func(){o.backUp, o.shrink, o.grow, o.train})()
	}
}
