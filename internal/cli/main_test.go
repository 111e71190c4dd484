package cli

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/internal/userio/usererr"
	"github.com/lockstep-ml/lockstep/pkg/job"
)

// typed runs the command in this process, as if a user had typed args.
func typed(t *testing.T, args ...string) (stdout string, err error) {
	t.Helper()
	root := Program{}.root()
	var out bytes.Buffer
	root.SetOut(&out)
	root.SetErr(&out)
	err = execute(t.Context(), root, args)
	return out.String(), err
}

func TestUsageErrors(t *testing.T) {
	bad := filepath.Join(t.TempDir(), "job.yaml")
	if err := os.WriteFile(bad, []byte("nmae: x\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ args, want string }{
		{"trian x", `unknown command "trian"`},
		{"watch", "accepts 1 arg"},
		{"data rm clothes", `unknown command "rm"`},
		{"data a.yaml b.yaml", "accepts 1 arg"},
		{"train a.csv vote", "--target vote"},
		{"train a.csv b.csv", "quoted pattern"},
		{"predict m.safetensors a.csv b.csv", "--out"},
		{"export m.safetensors --onnx --raw", "--onnx needs a file name"},
		{"export m.safetensors --hf --adapter", "--hf needs a file name"},
		{"train a.csv --traget y", "did you mean --target?"},
		{"jobs --jsn", "unknown flag: --jsn"},
		{"train a.csv --steps 3", "--set steps=3"},
		{"train a.csv --steps --lr 1", "--set steps=VALUE"},
		{"train a.csv --mode full", "--set model.mode=full"},
		{"predict . m.safetensors", "try swapping . and m.safetensors"},
		{"submit a.csv --global-batch=8", "--set global_batch=8"},
		{"submit a.csv --learning-rate 1", "did you mean --lr?"},
		{"train a.csv --batch_size 8", "did you mean --batch-size?"},
		{"train a.csv --lr abc", `"--lr" flag: must be a number`},
		{"validate " + bad + " --set learning_rate=0.1", "--set lr=0.1"},
		{"validate " + bad + " --set mode=full", "--set model.mode=full"},
		{"logs", "name a job"},
		{"runs export --mlflow a --tensorboard b", "cannot be combined"},
		{"jobs --epochs 3", "`lockstep jobs --help`"},
		{"train absent.yaml", "absent.yaml"},
		{"train " + bad, `did you mean "name"?`},
		{"validate " + bad, ":1:1"},
		{"up --coordinators 2", "must be odd"},
		{"join h:1 lks_user_abc", "lockstep join HOST:PORT --token TOKEN"},
		{"join h:1 token.txt", "lockstep join HOST:PORT --token TOKEN"},
		{"join lks_worker_abc", "lockstep join HOST:PORT --token TOKEN"},
		{"bench allreduce --bytes lots", "such as 64MiB"},
		{"nodes --coordinators nowhere", "host:port"},
		{"nodes --config absent.yaml", "absent.yaml"},
		{"layers nonesuch", "nonesuch"},
		{"example digit", `did you mean "digits"?`},
	} {
		_, err := typed(t, strings.Fields(c.args)...)
		if err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("lockstep %s: error %v, want %q", c.args, err, c.want)
		} else if !usererr.IsUsage(err) {
			t.Errorf("lockstep %s: error %v has not exit code 2", c.args, err)
		} else if strings.Count(err.Error(), "--set model.mode") > 1 {
			t.Errorf("lockstep %s: error %v repeats its advice", c.args, err)
		}
	}
}

func TestFlagThatReplacesAnOverrideWarns(t *testing.T) {
	for set, warns := range map[string]bool{"lr=0.2": true, "optimizer.sgd.lr=0.2": true, "epochs=2": false} {
		out, _ := typed(t, "validate", "absent.yaml", "--lr", "0.1", "--set", set)
		if strings.Contains(out, "--lr 0.1 overrides the setting "+set) != warns {
			t.Errorf("--set %s: %q", set, out)
		}
	}
}

func TestUnknownRunPointsToTheCluster(t *testing.T) {
	if _, err := typed(t, "runs", "show", "air-2", "--runs", t.TempDir()); err == nil || !strings.Contains(err.Error(), "-c joined") {
		t.Errorf("got %v", err)
	}
}

// A word that is no command leads to the right one, in all groups of commands and with the flags of
// that command.
func TestUnknownCommands(t *testing.T) {
	t.Chdir(t.TempDir())
	for line, want := range map[string]string{
		"trian x --workers 2": "lockstep train", "ls": "lockstep jobs", "ps": "lockstep jobs", "status": "lockstep jobs", "job": "lockstep jobs",
		"rm 3": "lockstep delete", "remove 3": "lockstep delete", "del 3": "lockstep delete", "kill 3": "lockstep cancel", "stop 3": "lockstep cancel", "log 3": "lockstep logs",
		"cluster rm c4 -c h:1": "lockstep cluster remove", "cluster delete c4": "lockstep cluster remove", "cluster ls --json": "lockstep nodes", "cluster status": "lockstep nodes",
		"jobs rm 3 -c h:1": "lockstep delete", "jobs kill 3": "lockstep cancel", "jobs logs 3": "lockstep logs", "jobs ls x": "lockstep jobs",
		"cluster logs": "lockstep logs", "cluster replce c1 c2": "lockstep cluster replace",
		"data rm clothes": "lockstep data remove", "data del clothes": "lockstep data remove", "data ls": "lockstep data list", "data lst": "lockstep data list",
		"runs ls": "lockstep runs", "runs rm x": "lockstep runs delete", "runs status": "lockstep runs", "runs logs x": "lockstep runs show",
		"bench gem": "lockstep bench gemm",
	} {
		_, err := typed(t, strings.Fields(line)...)
		if err == nil || !strings.Contains(err.Error(), "unknown command") || !strings.HasSuffix(err.Error(), "did you mean `"+want+"`?") || report(io.Discard, err, false) != exitUsage {
			t.Errorf("lockstep %s: %v; want a hint at %s", line, err, want)
		}
	}
	for line, want := range map[string]string{
		"zebra --workers 2": "`lockstep help` lists the commands", "cluster zebra": "`lockstep cluster --help` lists the commands", "cluster kill": "`lockstep cluster --help` lists the commands",
	} {
		if _, err := typed(t, strings.Fields(line)...); err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("lockstep %s: %v; want %s", line, err, want)
		}
	}
	if err := os.WriteFile("list2", []byte("name: x"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := typed(t, "data", "list2"); err == nil || strings.Contains(err.Error(), "unknown command") {
		t.Errorf("a job file that is there: %v", err)
	}
}

// With --json, programs learn what is wrong and where.
func TestProblemsAsJSON(t *testing.T) {
	bad := filepath.Join(t.TempDir(), "job.yaml")
	if err := os.WriteFile(bad, []byte("nmae: x\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	digits := filepath.Join("..", "..", "examples", "digits", "job.yaml")
	for _, c := range []struct {
		args string
		want job.Problem // Message is only a part of the actual message
	}{
		{bad, job.Problem{File: bad, Line: 1, Column: 1, Message: `did you mean "name"?`, Source: "nmae: x"}},
		{digits + " --set epochs=x", job.Problem{File: digits, Set: "epochs=x", Message: "epochs: expected an integer"}},
		{digits + " --data-root " + t.TempDir(), job.Problem{File: digits, Line: 8, Column: 19, Message: "data.train.images: ",
			Source: "  train: {images: data/train-images-idx3-ubyte.gz, labels: data/train-labels-idx1-ubyte.gz}"}},
		{"absent.yaml", job.Problem{File: "absent.yaml", Message: "job file: "}},
	} {
		out, err := typed(t, append([]string{"validate", "--json"}, strings.Fields(c.args)...)...)
		if got := report(io.Discard, err, false); got != exitUsage {
			t.Errorf("%s: exit code %d", c.args, got)
		}
		var v map[string]job.Problems
		if err := json.Unmarshal([]byte(out), &v); err != nil || len(v) != 1 || len(v["problems"]) == 0 {
			t.Errorf("%s: %v: %s", c.args, err, out)
			continue
		}
		got := v["problems"][0]
		if !strings.Contains(got.Message, c.want.Message) {
			t.Errorf("%s: %q, want %q", c.args, got.Message, c.want.Message)
		}
		got.Message = c.want.Message
		if got != c.want {
			t.Errorf("%s: %+v, want %+v", c.args, got, c.want)
		}
	}
	// An interruption is not a problem of the job.
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	var out bytes.Buffer
	root := Program{}.root()
	root.SetOut(&out)
	if err := execute(ctx, root, []string{"validate", "--json", digits}); err == nil || out.Len() > 0 {
		t.Errorf("interrupted: %v, printed %s", err, &out)
	}
}

func TestExitCodes(t *testing.T) {
	for _, c := range []struct {
		err         error
		interrupted bool
		want        int
	}{
		{errors.New("failed"), false, exitFailed},
		{usererr.Usage(errors.New("wrong")), false, exitUsage},
		{context.Canceled, true, exitInterrupted},
	} {
		if got := report(io.Discard, c.err, c.interrupted); got != c.want {
			t.Errorf("%v: exit code %d, want %d", c.err, got, c.want)
		}
	}
}

// Closing the terminal stops commands like Ctrl-C, except under nohup.
func TestStopSignals(t *testing.T) {
	if signal.Ignored(syscall.SIGHUP) {
		t.Skip("the tests run under nohup")
	}
	if !slices.Contains(stopSignals(), os.Signal(syscall.SIGHUP)) {
		t.Error("commands do not handle a closed terminal")
	}
	signal.Ignore(syscall.SIGHUP)
	defer signal.Reset(syscall.SIGHUP)
	if slices.Contains(stopSignals(), os.Signal(syscall.SIGHUP)) {
		t.Error("nohup has no effect")
	}
}

// The full help must tell newcomers what lockstep is and what to type next.
func TestHelpCommandExplains(t *testing.T) {
	out, err := typed(t, "help")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"lockstep demo", "coordinator", "worker", "job file", "submit", "All in one command:"} {
		if !strings.Contains(out, want) {
			t.Errorf("help does not mention %q", want)
		}
	}
	if strings.Contains(out, "allreduce-rank") || strings.Contains(out, "health") {
		t.Error("help shows commands that users never type")
	}
}

func TestEveryCommandIsDescribed(t *testing.T) {
	var walk func(*cobra.Command)
	walk = func(c *cobra.Command) {
		if c.Short == "" && !c.Hidden {
			t.Errorf("%s has no description", c.CommandPath())
		}
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	walk(Program{}.root())
}

func TestLayersListsTheCatalogue(t *testing.T) {
	out, err := typed(t, "layers", "--json")
	if err != nil || !strings.HasPrefix(out, `[{"name":`) || !strings.Contains(out, `"kind":"layer"`) ||
		!strings.Contains(out, `"name":"mixup","kind":"augmentation"`) {
		t.Errorf("%.100s %v", out, err)
	}
	if out, err = typed(t, "layers", "dense"); err != nil || !strings.Contains(out, "units") {
		t.Errorf("%s %v", out, err)
	}
}

func TestCertsMakesFiles(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "certs")
	for _, first := range []bool{true, false} { // the second time keeps the authority
		out, err := typed(t, "certs", "--dir", dir, "c1=10.0.0.1,c1.lan", "me")
		if err != nil || strings.Contains(out, "new certificate authority") != first {
			t.Fatalf("first time %t: %v, %s", first, err, out)
		}
	}
	for _, name := range []string{"ca.pem", "ca-key.pem", "c1.pem", "c1-key.pem", "me.pem", "me-key.pem"} {
		if _, err := os.Stat(filepath.Join(dir, name)); err != nil {
			t.Error(err)
		}
	}
}

// A new certificate for a user has the role of the old one, unless --role gives another.
func TestCertsKeepRoles(t *testing.T) {
	dir := t.TempDir()
	vera := filepath.Join(dir, "vera.pem")
	for _, c := range []struct {
		args string
		want secure.Role
		says string
	}{
		{"--role view vera", secure.View, "vera: --tls-ca"},
		{"vera", secure.View, "vera keeps the role view"},
		{"--role submit vera", secure.Submit, "vera: --tls-ca"},
		{"c1=10.0.0.1 vera", secure.Submit, "vera keeps the role submit"},
	} {
		out, err := typed(t, append([]string{"certs", "--dir", dir}, strings.Fields(c.args)...)...)
		if got, bad := secure.RoleIn(vera); err != nil || bad != nil || got != c.want || !strings.Contains(out, c.says) {
			t.Errorf("certs %s: role %s, want %s; %s%v, %v", c.args, got, c.want, out, err, bad)
		}
	}
	if role, err := secure.RoleIn(filepath.Join(dir, "c1.pem")); err != nil || role != secure.Machine {
		t.Errorf("c1 has the role %s, %v", role, err)
	}
	if _, err := typed(t, "certs", "--dir", dir, "vera=10.0.0.1"); err == nil || !strings.Contains(err.Error(), "cannot add hosts") {
		t.Errorf("a user with hosts: %v", err)
	}
	if err := os.WriteFile(vera, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := typed(t, "certs", "--dir", dir, "vera"); err == nil || !strings.Contains(err.Error(), "--role") {
		t.Errorf("after a damaged certificate: %v", err)
	}
}

// If there is no cluster, a command soon says so, and what to do.
func TestNoClusterThere(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	nobody := l.Addr().String()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	digits := filepath.Join("..", "..", "examples", "digits", "job.yaml")
	for _, args := range []string{"nodes", "submit " + digits} {
		t.Run(args, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				_, err := typed(t, append(strings.Fields(args), "--coordinators", nobody)...)
				took := time.Since(began)
				for _, want := range []string{"no coordinator answers: tried " + nobody + " for 3s", "lockstep up", "--coordinators"} {
					if err == nil || !strings.Contains(err.Error(), want) {
						t.Errorf("error %v, want %q", err, want)
					}
				}
				if took > 8*time.Second {
					t.Errorf("it took %s", took)
				}
			})
		})
	}
}

// Completion for shells works as help describes it.
func TestCompletion(t *testing.T) {
	for want, args := range map[string][]string{
		"__start_lockstep": {"completion", "bash"},
		"layers\t":         {"__complete", "lay"},
	} {
		if out, err := typed(t, args...); err != nil || !strings.Contains(out, want) {
			t.Errorf("%v: %v\n%s", args, err, out)
		}
	}
}

// Help takes a word in backquotes as the name of a flag's value.
func TestHelpOfFlags(t *testing.T) {
	for _, cmd := range (Program{}).root().Commands() {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if strings.Contains(f.Usage, "`") {
				t.Errorf("%s --%s: %s", cmd.Name(), f.Name, f.Usage)
			}
		})
	}
}

func TestRateSearchWarnsThatItWritesNoFile(t *testing.T) {
	for line, warns := range map[string]bool{"--lr --out b.yaml": true, "--lr --study s.json": true, "--lr": false, "--out b.yaml": false} {
		out, _ := typed(t, strings.Fields("tune absent.yaml "+line)...)
		if strings.Contains(out, "has no effect with --lr") != warns {
			t.Errorf("tune %s prints %q", line, out)
		}
	}
}
