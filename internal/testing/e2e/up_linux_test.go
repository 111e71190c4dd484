package e2e

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lockstep-ml/lockstep/internal/testing/tier"
)

// The settings of up apply, also to the processes that it restarts, and its token lasts until it is revoked.
func TestUpKeepsRunning(t *testing.T) {
	tier.From(t, tier.All)
	h := newHomes(t, 1)
	settings := filepath.Join(h.dir, "up.yaml")
	noError(t, os.WriteFile(settings, []byte("keep-for: 1s\nid: gpu\nthreads: 1\nup-listen: "+h.addresses[0]+"\n"), 0o600))
	up := func(text string, more ...string) string {
		return h.serve("first", text, append([]string{"up", "--config", settings}, more...)...)
	}
	h.run("first", "--worker-ttl 1ms: must be at least", "up", "--config", settings, "--worker-ttl", "1ms")
	out := up("Ctrl-C")
	token := tokenText.FindString(out)
	for _, m := range regexp.MustCompile(`pid (\d+)`).FindAllStringSubmatch(out, -1) {
		pid, _ := strconv.Atoi(m[1]) // digits
		noError(t, syscall.Kill(pid, syscall.SIGKILL))
	}
	h.until("both are restarted", func() bool { return strings.Count(readFile(t, filepath.Join(h.dir, "first.log")), "restarted") == 2 })
	h.run("first", "", "cluster", "ready", "--workers", "1")
	id := h.run("first", "", "submit", jobFile, "--set", "steps=2")
	h.until("the job has expired", func() bool { return !strings.Contains(h.run("first", "", "jobs"), id) })

	h.interrupt("first")
	if again := tokenText.FindString(up("Ctrl-C")); again != token || strings.Count(h.run("first", "", "token", "list"), "valid") != 1 {
		t.Error("the second start has made another token")
	}
	h.run("first", "", "token", "revoke", token)
	h.interrupt("first")
	if out := up("ready at", "--unattended"); tokenText.MatchString(out) || strings.Contains(h.run("first", "", "token", "list"), "valid") {
		t.Errorf("a service has made a token:\n%s", out)
	}
	h.run("first", "", "cluster", "revoke", "gpu")
	h.interrupt("first")
	if out = up("Ctrl-C"); !strings.Contains(out, "worker gpu was revoked") {
		t.Error(out)
	}
	token = tokenText.FindString(out)
	h.serve("worker", "session opened", "join", h.addresses[0], "--token", token, "--id", "laptop", "--threads", "1")
	h.interrupt("worker")
	h.run("first", "", "cluster", "revoke", "laptop")
	h.interrupt("first")
	if again := tokenText.FindString(up("Ctrl-C")); again == token || strings.Count(h.run("first", "", "token", "list"), "valid") != 1 {
		t.Error("up has not replaced the token of a revoked worker")
	}
}

// Three machines have one home. The first listens on all addresses, of which the first is not that of its route.
func TestSharedHomeAndDefaultRoute(t *testing.T) {
	tier.From(t, tier.All)
	if err := exec.Command("unshare", "--user", "--map-root-user", "--net", "true").Run(); err != nil {
		tier.Missing(t, "needs user namespaces: %v", err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	cmd := exec.CommandContext(ctx, "unshare", "--user", "--map-root-user", "--net", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-c", sharedHome)
	cmd.Dir, cmd.WaitDelay = t.TempDir(), 5*time.Second
	cmd.Env = append(os.Environ(), "PATH="+bin+":"+os.Getenv("PATH"), "LOCKSTEP_HOME="+cmd.Dir, "LOCKSTEP_THREADS=1")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
}

const sharedHome = `
set -eu
trap 'tail ./*.log' EXIT
ip link add eth0 type veth peer name eth1
for link in lo eth0 eth1; do ip link set $link up; done
ip address add 172.17.0.1/16 dev eth1
ip address add 10.0.0.5/24 dev eth0
ip route add default via 10.0.0.1
on() { exec unshare --uts sh -c 'hostname $0; exec lockstep "$@"' "$@"; }
await() { until grep -qs "$1" "$2"; do sleep 0.1; done; }

on lab1 up --listen 0.0.0.0 --workers 0 >up.log 2>&1 &
await Ctrl-C up.log
line=$(grep -o 'join 10.0.0.5:7400 --token .*' up.log)
on lab2 $line >lab2.log 2>&1 &
second=$!
on lab3 $line --listen '[::]:7501' >lab3.log 2>&1 &
(on lab3 cluster ready --workers 2)
kill $second
wait $second
on lab2 join >again.log 2>&1 &
await 'session opened.*"lab2"' again.log
(on lab3 whoami) | grep '^lab3 '
(on lab2 whoami) | grep '^lab2 '
(on lab2 up --listen :7410 --workers 0 >other.log 2>&1) &
await Ctrl-C other.log
grep 'join 10.0.0.5:7410' other.log
grep 'Commands do not use this cluster' other.log
(on lab2 whoami) | grep '^admin .*10.0.0.5:7400'

on lab4 up --listen :7430 --advertise 172.17.0.1 --workers 0 >old.log 2>&1 &
await Ctrl-C old.log
kill $!
wait $!
on lab4 up --listen :7430 --workers 0 >new.log 2>&1 &
await Ctrl-C new.log
grep 'join 172.17.0.1:7430' new.log # its workers may reach no other address

coordinator --listen 0.0.0.0:7420 --insecure --data-dir c >c.log 2>&1 &
worker --listen :7421 --insecure --data-dir w --coordinators 10.0.0.5:7420 >w.log 2>&1 &
lockstep cluster ready --workers 1 -c 127.0.0.1:7420
[ "$(lockstep nodes -c 127.0.0.1:7420 | grep -c ' 10.0.0.5:742[01] ')" = 2 ]
`
