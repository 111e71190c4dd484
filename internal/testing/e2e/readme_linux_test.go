package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/lockstep-ml/lockstep/internal/bench/netns"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

var readme = flag.Bool("readme", false, "run the transcript of README.md in network namespaces")

// TestREADME runs the section "A cluster in two commands" as it is written, and compares the output. The line
// that joins a worker runs on three machines, of which two are behind NAT. So is the user's laptop:
//
//	                 home     office    laptop
//	                  |         |         |
//	first   other    NAT       NAT       NAT
//	  +-------+-------+---------+---------+
//
// It needs root, ip and nft (Debian: iproute2, nftables).
func TestREADME(t *testing.T) {
	if !*readme {
		t.Skip("run make test-readme")
	}
	w := newWorld(t)
	var relayed float64 // before the kill
	for _, c := range transcript(t, "A cluster in two commands", w.hosts["first"].Address) {
		switch args := w.withTokens(c.args); args[0] + " " + args[1] {
		case "lockstep up":
			w.shows(c, w.background(c.machine, "Ctrl-C", args))
		case "pkill -KILL":
			w.killWhileTraining(c.machine)
			relayed = w.relayed()
		case "lockstep join":
			if c.machine == "other" {
				w.joinWorkers(args)
				break
			}
			fallthrough
		default:
			w.shows(c, w.foreground(c.machine, args...))
		}
	}
	hashes := regexp.MustCompile(`weights sha256:\w{64}`).FindAllString(w.printed, -1)
	if len(hashes) != 2 || hashes[0] != hashes[1] {
		t.Errorf("want the same hash from the cluster and from train, got %q", hashes)
	}
	w.checkRecovery("other", w.relayed()-relayed)
}

// typed is a command of a transcript, with the lines of its output that are shown.
type typed struct {
	machine     string
	args, shown []string
}

// transcript returns the commands in a section of README.md, for a coordinator at this address.
func transcript(t *testing.T, heading, address string) (all []typed) {
	_, text, _ := strings.Cut(readFile(t, filepath.Join("..", "..", "..", "README.md")), "\n## "+heading+"\n")
	text, _, _ = strings.Cut(strings.ReplaceAll(text, "10.0.0.1", address), "\n## ")
	prompt := regexp.MustCompile(`^(\w+)\$ ([^#]*)`)
	for _, block := range regexp.MustCompile("(?s)```console\n(.*?)```").FindAllStringSubmatch(text, -1) {
		for line := range strings.Lines(block[1]) {
			if m := prompt.FindStringSubmatch(line); m != nil {
				all = append(all, typed{machine: m[1], args: strings.Fields(m[2])})
			} else {
				all[len(all)-1].shown = append(all[len(all)-1].shown, strings.TrimSpace(line))
			}
		}
	}
	return all
}

// world has the machines of the transcript. Each has its own name, network and home directory.
type world struct {
	homes
	hosts   map[string]netns.Host
	printed string // by the commands so far
}

func newWorld(t *testing.T) *world {
	network, err := netns.New(5)
	noError(t, err)
	t.Cleanup(func() { noError(t, network.Close()) })
	w := &world{homes: newHomes(t, 0), hosts: map[string]netns.Host{}}
	for i, name := range []string{"first", "other", "home", "office", "laptop"} {
		if w.hosts[name] = network.Hosts[i]; i >= 2 {
			w.hosts[name], err = network.BehindNAT(t.Context(), network.Hosts[i])
		} else { // what it sends to private addresses gets lost
			err = w.hosts[name].Command(t.Context(), "ip", "route", "add", "default", "via", network.Switch.Address).Run()
		}
		noError(t, err)
		noError(t, os.Mkdir(filepath.Join(w.dir, name), 0o700))
	}
	examples, err := filepath.Abs(filepath.Join("..", "..", "..", "examples"))
	noError(t, err)
	noError(t, os.Symlink(examples, filepath.Join(w.dir, "laptop", "examples")))
	return w
}

// on returns the arguments of ip that run a command on a machine. All programs replace their process.
func (w *world) on(machine string, args []string) []string {
	home := filepath.Join(w.dir, machine)
	return append([]string{"netns", "exec", w.hosts[machine].Namespace,
		"env", "-i", "-C", home, "HOME=" + home, "LOCKSTEP_HOME=" + filepath.Join(home, ".lockstep"), "PATH=" + bin + ":" + os.Getenv("PATH"),
		"unshare", "--uts", "sh", "-c", `echo "$0" >/proc/sys/kernel/hostname && exec "$@"`, machine}, args...)
}

// foreground runs a command, which must succeed, and returns its output.
func (w *world) foreground(machine string, args ...string) string {
	w.t.Helper()
	out, err := exec.CommandContext(w.context(), "ip", w.on(machine, args)...).CombinedOutput()
	if err != nil {
		w.t.Fatalf("%s ran %v: %v\n%s", machine, args, err, out)
	}
	return string(out)
}

// background starts the one long command of a machine, and returns its output once that has the text.
func (w *world) background(machine, text string, args []string) string {
	w.t.Helper()
	w.start(machine, "ip", nil, w.on(machine, args)...)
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
func (w *world) shows(c typed, out string) {
	w.t.Helper()
	w.printed += out
	w.t.Logf("%s$ %s", c.machine, tokenText.ReplaceAllString(strings.Join(c.args, " ")+"\n"+out, "lks_…"))
	for _, line := range c.shown {
		pattern := strings.ReplaceAll(regexp.QuoteMeta(strings.Join(strings.Fields(line), " ")), " ", " +")
		at := regexp.MustCompile("(?m)^" + strings.ReplaceAll(pattern, "…", ".*") + "$").FindStringIndex(out)
		if at == nil {
			w.t.Fatalf("README.md shows %q, but the command does not print it there", line)
		}
		out = out[at[1]:]
	}
}

// joinWorkers runs the line that up has printed on three machines, and waits until they know who is behind NAT.
func (w *world) joinWorkers(args []string) {
	if line := strings.Join(args, " "); !strings.Contains(w.printed, line+"\n") {
		w.t.Fatalf("up does not print %q", line)
	}
	w.background("other", "this worker is reachable", args)
	w.background("home", "this worker is unreachable", args)
	w.background("office", "this worker is unreachable", args)
}

// digitsJob holds the fields of `lockstep jobs --json` that the test checks.
type digitsJob struct {
	State                   string
	Epoch, Step, Parameters int
	Members                 []any
}

func (w *world) job() (job digitsJob) {
	noError(w.t, json.Unmarshal([]byte(w.foreground("laptop", "lockstep", "jobs", "digits-1", "--json")), &job))
	return job
}

// killWhileTraining kills a worker once the ring of all four has made a step.
func (w *world) killWhileTraining(machine string) {
	w.until("four workers train", func() bool {
		job := w.job()
		if job.State == "succeeded" || job.State == "failed" {
			w.t.Fatalf("the job has %s before the kill", job.State)
		}
		return len(job.Members) == 4 && job.Epoch+job.Step > 0
	})
	w.kill(machine)
}

// checkRecovery checks that the job lost a worker and went on through the relay: of the three workers that
// are left, two neighbours are behind NAT.
func (w *world) checkRecovery(killed string, relayedBytes float64) {
	log := w.foreground("laptop", "lockstep", "logs", "digits-1")
	if !regexp.MustCompile(`(?s)generation \d+:[^\n]*\b` + killed + ` is (disconnected|lost).*checkpoint at epoch 11 `).MatchString(log) {
		w.t.Errorf("the job did not lose %s before its last epochs:\n%s", killed, log)
	}
	if tenSteps := float64(10 * 4 * w.job().Parameters); relayedBytes < tenSteps {
		w.t.Errorf("the coordinator relayed %.0f bytes after the kill, less than the gradients of ten steps:\n%s", relayedBytes, log)
	}
}

// relayed returns the bytes that the coordinator has relayed. It asks from the user's machine, with their certificate.
func (w *world) relayed() float64 {
	files, roots := secure.Files(filepath.Join(w.dir, "laptop", ".lockstep", "user"), "cert"), x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(readFile(w.t, files.CA)))
	cert, err := tls.LoadX509KeyPair(files.Cert, files.Key)
	noError(w.t, err)
	dial := func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = w.hosts["laptop"].Do(func() (err error) {
			conn, err = new(net.Dialer).DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
	browser := http.Client{Timeout: patience, Transport: &http.Transport{
		DialContext: dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{cert}},
	}}
	answer, err := browser.Get(fmt.Sprintf("https://%s:7400/metrics", w.hosts["first"].Address))
	noError(w.t, err)
	defer answer.Body.Close()
	text, err := io.ReadAll(answer.Body)
	noError(w.t, err)
	_, value, _ := strings.Cut(string(text), "\nlockstep_relay_bytes_total ")
	value, _, _ = strings.Cut(value, "\n")
	bytes, err := strconv.ParseFloat(value, 64)
	noError(w.t, err)
	return bytes
}
