package launch

import (
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/connection/launchenv"
)

func TestValidate(t *testing.T) {
	const secret = "0123456789abcdef"
	for want, change := range map[string]func(*Config){
		"":                       func(*Config) {},
		" ":                      func(c *Config) { c.Secret, c.Address = secret, "[::1]:7000" },
		"add --ranks":            func(c *Config) { c.Task.Ranks = 0 },
		"has rank 3":             func(c *Config) { c.Task.Rank = 3 },
		"remove --hosts":         func(c *Config) { c.Hosts = []string{"a"} },
		"empty name":             func(c *Config) { c.Hosts, c.Task.Ranks = []string{"a", ""}, 1 },
		"write ssh://a:22":       func(c *Config) { c.Hosts, c.Task.Ranks = []string{"a:22"}, 1 },
		"  ":                     func(c *Config) { c.Hosts, c.Task.Ranks = []string{"ssh://me@a:22", "me@b", "fd00::1"}, 1 },
		"too easy to guess":      func(c *Config) { c.Secret, c.Address = "hunter2", "a" },
		"needs --address":        func(c *Config) { c.Secret = secret },
		"expected HOST or":       func(c *Config) { c.Address = "a:http" },
		"name different ports":   func(c *Config) { c.Address, c.FirstPort = "a:7000", 8000 },
		"first port 65533":       func(c *Config) { c.FirstPort = 65533 },
		"--threads -1":           func(c *Config) { c.Threads = -1 },
		"expected a positive ti": func(c *Config) { c.Wait = 0 },
	} {
		c := Config{Task: launchenv.Task{Ranks: 3}, Wait: time.Minute}
		change(&c)
		err := c.Validate()
		if want = strings.TrimSpace(want); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// arrive connects a member to r, and returns a channel with the orders that it gets.
func arrive(t *testing.T, r *roster, introduction hello) <-chan order {
	near, far := net.Pipe()
	go r.admit(newLink(near), -1)

	orders, l := make(chan order, 3), newLink(far)
	t.Cleanup(func() { l.Close() })
	go func() {
		_ = l.send(introduction)
		for o := (order{}); l.receive(&o) == nil; o = (order{}) {
			orders <- o
		}
	}()
	synctest.Wait()
	return orders
}

func TestRanksOfOneMachineDivideItsCores(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &roster{ranks: 6, firstPort: 9000, members: map[int]*enrolled{}}
		var orders []<-chan order
		for rank, h := range []hello{
			{Host: "shared", CPUs: "0-15", Threads: 16},
			{Host: "shared", CPUs: "0-15", Threads: 16},
			{Host: "bound", CPUs: "0-7", Threads: 8},
			{Host: "bound", CPUs: "8-15", Threads: 8},
			{Host: "alone", CPUs: "0-15", Threads: 16},
		} {
			h.Version, h.Rank = linkVersion, rank
			orders = append(orders, arrive(t, r, h))
		}
		if missing := r.missing(); !cmp.Equal(missing, []int{5}) || len(orders[0]) > 0 {
			t.Fatalf("while gathering, the ranks %v are missing, and rank 0 has %d orders", missing, len(orders[0]))
		}

		r.open(start{})
		orders = append(orders, arrive(t, r, hello{Version: linkVersion, Rank: 5, Host: "late", Threads: 4}))
		var got []start
		for _, o := range orders {
			got = append(got, *(<-o).Start)
		}
		want := []start{
			{Name: "shared-rank0", Threads: 8, Port: 9000},
			{Name: "shared-rank1", Threads: 8, Port: 9001},
			{Name: "bound-rank2", Threads: 8, Port: 9002},
			{Name: "bound-rank3", Threads: 8, Port: 9003},
			{Name: "alone", Threads: 16, Port: 9004},
			{Name: "late", Threads: 4, Port: 9005},
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	})
}

func TestOneCoreWithTwoThreadsIsOneCore(t *testing.T) {
	for member, want := range map[hello]bool{
		{Threads: 1, Cores: 1}:  false,
		{Threads: 2, Cores: 1}:  false, // SMT
		{Threads: 1, Cores: 64}: false, // a CPU quota
		{Threads: 2, Cores: 2}:  true,
		{Threads: 8}:            true, // Windows does not report its cores.
	} {
		if got := member.hasSeveralCores(); got != want {
			t.Errorf("%d threads on %d cores count as several cores: %v, want %v", member.Threads, member.Cores, got, want)
		}
	}
}

func TestRosterRefusesReplacesAndEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &roster{ranks: 2, members: map[int]*enrolled{}}
		refused := func(orders <-chan order, want string) {
			t.Helper()
			if o := <-orders; o.End == nil || !strings.Contains(o.End.Refusal, want) {
				t.Errorf("got %+v, want a refusal with %q", o, want)
			}
		}
		refused(arrive(t, r, hello{Version: linkVersion + 1}), "different release")
		refused(arrive(t, r, hello{Version: linkVersion, Rank: 2}), "--ranks")
		refused(arrive(t, r, hello{Version: linkVersion, Launch: "other"}), "another launch")

		before := arrive(t, r, hello{Version: linkVersion, Host: "before"})
		after := arrive(t, r, hello{Version: linkVersion, Host: "after"})
		refused(before, "taken over")
		if present := r.present(); len(present) != 1 || present[0].Host != "after" {
			t.Errorf("the members are %+v", present)
		}

		r.close(end{Code: 3})
		r.close(end{Code: 4})
		for _, orders := range []<-chan order{after, arrive(t, r, hello{Version: linkVersion, Rank: 1})} {
			if o := <-orders; o.End == nil || o.End.Code != 3 {
				t.Errorf("got %+v, want the exit code 3", o)
			}
		}
	})
}

// A handover may take any time, but a machine that has frozen must not hold up the others.
func TestLinkOutlastsSilenceButNotDeath(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &roster{ranks: 2, members: map[int]*enrolled{}}
		arrive(t, r, hello{Version: linkVersion, Rank: 0})

		near, frozen := net.Pipe()
		go r.admit(newLink(near), -1)
		go io.Copy(io.Discard, frozen) // as its kernel would
		if err := json.NewEncoder(frozen).Encode(hello{Version: linkVersion, Rank: 1}); err != nil {
			t.Fatal(err)
		}

		time.Sleep(time.Hour)
		if missing := r.missing(); !cmp.Equal(missing, []int{1}) {
			t.Errorf("the ranks %v are missing, want only the frozen rank 1", missing)
		}
	})
}

func TestScratchOfKilledRankIsRemoved(t *testing.T) {
	for _, variable := range []string{"TMPDIR", "TMP"} {
		t.Setenv(variable, t.TempDir())
	}
	own := filepath.Join(os.TempDir(), scratchPrefix+"1")
	if err := os.Mkdir(own, 0o700); err != nil {
		t.Fatal(err)
	}
	running, err1 := openScratch()
	killed, err2 := openScratch()
	killed.release()
	next, err3 := openScratch()
	if err := errors.Join(err1, err2, err3); err != nil {
		t.Fatal(err)
	}
	defer running.release()
	defer next.release()

	if _, err := os.Stat(killed.path); err == nil {
		t.Error("the abandoned folder is still there")
	}
	for _, kept := range []string{running.path, own} {
		if _, err := os.Stat(kept); err != nil {
			t.Errorf("a folder that is not abandoned: %v", err)
		}
	}
}

func TestCheckpointsOfKilledWorkerLastAsLongAsItsState(t *testing.T) {
	for _, variable := range []string{"TMPDIR", "TMP"} {
		t.Setenv(variable, t.TempDir())
	}
	config := Config{Dir: t.TempDir(), Command: []string{"train"}}
	state := mustCreateState(t, config)
	killed, err := openScratch()
	checkpoints, cache := filepath.Join(killed.path, workerDir, checkpointsDir), filepath.Join(killed.path, workerDir, "cache")
	if err := errors.Join(err, os.MkdirAll(checkpoints, 0o700), os.Mkdir(cache, 0o700),
		os.WriteFile(filepath.Join(killed.path, stateFile), []byte(state.path), 0o600), state.lease.Close()); err != nil {
		t.Fatal(err)
	}
	killed.release()

	removeAbandonedScratch()
	if _, err := os.Stat(checkpoints); err != nil {
		t.Errorf("the checkpoints are lost: %v", err)
	}
	if _, err := os.Stat(cache); err == nil {
		t.Error("the cache is still there")
	}
	if left := config.siblings("")[0].WorkerCheckpoints; len(left) != 1 || left[0] != checkpoints {
		t.Errorf("the next launch finds %q, want %s", left, checkpoints)
	}

	if err := os.RemoveAll(state.path); err != nil {
		t.Fatal(err)
	}
	removeAbandonedScratch()
	if _, err := os.Stat(killed.path); err == nil {
		t.Error("the scratch folder has outlasted its state folder")
	}
}

func TestInvitationIsPrivate(t *testing.T) {
	f := finder{config: Config{Dir: t.TempDir(), Command: []string{"train"}}}
	path, want := f.config.invitationPath(), invitation{"first:7400", "secret"}
	if err := want.publish(path); err != nil {
		t.Fatal(err)
	}
	if got, err := f.invitation(); got != want || err != nil {
		t.Errorf("got %v, %v", got, err)
	}
	if info, err := os.Stat(path); err != nil || runtime.GOOS != "windows" && info.Mode().Perm() != 0o600 {
		t.Errorf("%s: %v, %v", filepath.Base(path), info, err)
	}

	if os.Chown(path, 65534, 65534) == nil && os.Getuid() == 0 {
		if _, err := f.invitation(); !errors.Is(err, errForeign) {
			t.Errorf("the invitation of another user: %v", err)
		}
	}
}

func TestInvitationOfKilledLaunchIsRemoved(t *testing.T) {
	dir, state := t.TempDir(), t.TempDir()
	invite := func(step, state string) string {
		path, invited := Config{Dir: dir, Task: launchenv.Task{Launch: step}}.invitationPath(), invitation{"first:7400", "secret of " + step}
		if err := errors.Join(invited.publish(filepath.Join(state, invitationCopy)), invited.publish(path)); err != nil {
			t.Fatal(err)
		}
		return path
	}
	killed, running, requeued := invite("step 0", state), invite("another job", t.TempDir()), invite("step 1", t.TempDir())
	removeInvitation(dir, state)

	for path, want := range map[string]bool{killed: false, running: true, requeued: true} {
		if _, err := os.Stat(path); (err == nil) != want {
			t.Errorf("%s: %v, but it should exist: %v", path, err, want)
		}
	}
}

func TestOnlyPortableSettingsReachOtherHosts(t *testing.T) {
	t.Setenv("LOCKSTEP_CACHE_SIZE", "8")
	t.Setenv("LOCKSTEP_DATA_CACHE", "/only/here")
	t.Setenv(SecretVariable, "0123456789abcdef")
	if got := portableSettings(); !cmp.Equal(got, []string{"LOCKSTEP_CACHE_SIZE=8"}) {
		t.Errorf("got %q", got)
	}
}

func TestRemoteScriptSuitsEveryLoginShell(t *testing.T) {
	if strings.ContainsAny(remoteScript, "'\\!\n") {
		t.Error("csh or fish would change the script")
	}
}
