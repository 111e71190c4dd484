package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/bench/netns"
)

// typed is a command of a transcript, with the lines of its output that are shown.
type typed struct {
	machine     string
	line        string // the command as it is typed
	args, shown []string
}

// transcript returns the commands in the console blocks of a page.
func transcript(text string) (all []typed) {
	prompt, word := regexp.MustCompile(`^(\w*)\$ ([^#]*)`), regexp.MustCompile(`"([^"]*)"|'([^']*)'|(\S+)`)
	for _, block := range regexp.MustCompile("(?s)```console\n(.*?)```").FindAllStringSubmatch(text, -1) {
		for line := range strings.Lines(strings.ReplaceAll(block[1], "\\\n", " ")) {
			m := prompt.FindStringSubmatch(line)
			if m == nil {
				all[len(all)-1].shown = append(all[len(all)-1].shown, strings.TrimSpace(line))
				continue
			}
			c := typed{machine: m[1], line: strings.TrimSpace(strings.TrimPrefix(line, m[1]+"$"))}
			for _, w := range word.FindAllStringSubmatch(m[2], -1) {
				c.args = append(c.args, strings.Join(w[1:], ""))
			}
			all = append(all, c)
		}
	}
	return all
}

// world has the machines of a transcript. Each has its own home directory, and with hosts its own name and network.
type world struct {
	homes
	hosts   map[string]netns.Host
	printed string // by the commands so far
}

// on returns the command that runs args on a machine. All programs replace their process.
func (w *world) on(machine string, args []string) []string {
	home := filepath.Join(w.dir, machine)
	env := []string{"-C", home, "HOME=" + home, "LOCKSTEP_HOME=" + filepath.Join(home, ".lockstep"), "PATH=" + bin + ":" + os.Getenv("PATH")}
	if w.hosts == nil {
		return slices.Concat([]string{"env"}, env, args)
	}
	return slices.Concat([]string{"ip", "netns", "exec", w.hosts[machine].Namespace, "env", "-i"}, env,
		[]string{"unshare", "--uts", "sh", "-c", `echo "$0" >/proc/sys/kernel/hostname && exec "$@"`, machine}, args)
}

// foreground runs a command, which must succeed, and returns its output.
func (w *world) foreground(machine string, args ...string) string {
	w.t.Helper()
	command := w.on(machine, args)
	out, err := exec.CommandContext(w.context(), command[0], command[1:]...).CombinedOutput()
	if err != nil {
		w.t.Fatalf("%s ran %v: %v\n%s", machine, args, err, out)
	}
	return string(out)
}

// background starts the one long command of a machine, and returns its output once that has the text.
func (w *world) background(machine, text string, args []string) string {
	w.t.Helper()
	command := w.on(machine, args)
	w.start(machine, command[0], nil, command[1:]...)
	w.until(machine+" says "+text, func() bool { return strings.Contains(w.output(machine), text) })
	return w.output(machine)
}

// output returns what the long command of a machine has printed. It ends the test if that is an error.
func (w *world) output(machine string) string {
	out := readFile(w.t, filepath.Join(w.dir, machine+".log"))
	if strings.Count("\n"+out, "\nlockstep: ") > strings.Count(out, "lockstep: warning") {
		w.t.Fatalf("%s:\n%s", machine, out)
	}
	return out
}

// withTokens replaces lks_KIND_… with the token that an earlier command has printed.
func (w *world) withTokens(args []string) []string {
	for i, arg := range args {
		if prefix, ok := strings.CutSuffix(arg, "…"); ok {
			args[i] = regexp.MustCompile(prefix + `\w+`).FindString(w.printed)
		}
	}
	return args
}

// shows checks that the output has the lines of the transcript, in their order. An ellipsis stands for any text.
// Indentation and the width of columns do not matter.
func (w *world) shows(c typed, out string) {
	w.t.Helper()
	w.printed += out
	w.t.Logf("%s$ %s", c.machine, tokenText.ReplaceAllString(strings.Join(c.args, " ")+"\n"+out, "lks_…"))
	for _, line := range c.shown {
		pattern := strings.ReplaceAll(regexp.QuoteMeta(strings.Join(strings.Fields(line), " ")), " ", " +")
		at := regexp.MustCompile("(?m)^ *" + strings.ReplaceAll(pattern, "…", ".*") + "$").FindStringIndex(out)
		if at == nil {
			w.t.Fatalf("the page shows %q, but the command does not print it there", line)
		}
		out = out[at[1]:]
	}
}

// listedJob holds the fields of `lockstep jobs --json` that the tests check.
type listedJob struct {
	State                   string
	Epoch, Step, Parameters int
	Members                 []any
}

func (w *world) job(user, id string) (job listedJob) {
	noError(w.t, json.Unmarshal([]byte(w.foreground(user, "lockstep", "jobs", id, "--json")), &job))
	return job
}

// killWhileTraining kills the worker of a machine once a ring of all workers has made a step of a user's job.
func (w *world) killWhileTraining(machine, user, id string, workers int) {
	w.until("all workers train", func() bool {
		job := w.job(user, id)
		if job.State == "succeeded" || job.State == "failed" {
			w.t.Fatalf("the job has %s before the kill", job.State)
		}
		return len(job.Members) == workers && job.Epoch+job.Step > 0
	})
	w.kill(machine)
}

// checkSameHash checks that the commands so far have printed two hashes of weights, which are equal.
func (w *world) checkSameHash() {
	hashes := regexp.MustCompile(`weights sha256:\w{64}`).FindAllString(w.printed, -1)
	if len(hashes) != 2 || hashes[0] != hashes[1] {
		w.t.Errorf("want the same hash from the cluster and from train, got %q", hashes)
	}
}
