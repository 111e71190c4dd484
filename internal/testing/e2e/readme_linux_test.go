package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/lockstep-ml/lockstep/internal/bench/netns"
	"github.com/lockstep-ml/lockstep/internal/testing/tier"
	"github.com/lockstep-ml/lockstep/internal/transport/secure"
)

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
	needsNamespaces(t)
	w := newWorld(t)
	var relayed float64 // before the kill
	_, text, _ := strings.Cut(readFile(t, filepath.Join("..", "..", "..", "README.md")), "\n## A cluster in two commands\n")
	text, _, _ = strings.Cut(text, "\n## ")
	for _, c := range transcript(strings.ReplaceAll(text, "10.0.0.1", w.hosts["first"].Address)) {
		switch args := w.withTokens(c.args); args[0] + " " + args[1] {
		case "lockstep up":
			w.shows(c, w.background(c.machine, "Ctrl-C", args))
		case "pkill -KILL":
			w.killWhileTraining(c.machine, "laptop", "digits-1", 4)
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
	w.checkSameHash()
	w.checkRecovery("other", w.relayed()-relayed)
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

// joinWorkers runs the line that up has printed on three machines, and waits until they know who is behind NAT.
func (w *world) joinWorkers(args []string) {
	if line := strings.Join(args, " "); !strings.Contains(w.printed, line+"\n") {
		w.t.Fatalf("up does not print %q", line)
	}
	w.background("other", "this worker is reachable", args)
	w.background("home", "this worker is unreachable", args)
	w.background("office", "this worker is unreachable", args)
}

// checkRecovery checks that the job lost a worker and went on through the relay: of the three workers that
// are left, two neighbours are behind NAT.
func (w *world) checkRecovery(killed string, relayedBytes float64) {
	log := w.foreground("laptop", "lockstep", "logs", "digits-1")
	if !regexp.MustCompile(`(?s)generation \d+:[^\n]*\b` + killed + ` is (disconnected|lost).*checkpoint at the end of epoch ([1-9]|1[01]) `).MatchString(log) {
		w.t.Errorf("the job did not lose %s before its last epochs:\n%s", killed, log)
	}
	if tenSteps := float64(10 * 4 * w.job("laptop", "digits-1").Parameters); relayedBytes < tenSteps {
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

// shellBlocks returns the sh blocks of a page.
func shellBlocks(page string) (blocks []string) {
	for _, match := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(page, -1) {
		blocks = append(blocks, match[1])
	}
	return blocks
}

// threeWays returns the examples of README.md for processes, gRPC and compose. .ci/containers runs the last.
func threeWays(t *testing.T) []string {
	_, section, _ := strings.Cut(readFile(t, filepath.Join("..", "..", "..", "README.md")), "\n## A cluster on one machine\n")
	section, _, _ = strings.Cut(section, "\n## ")
	ways := shellBlocks(section)
	if len(ways) != 3 {
		t.Fatalf("README.md has %d examples of a cluster on one machine, want 3", len(ways))
	}
	return ways
}

func TestOperationsBeginsWithTheExamplesOfTheREADME(t *testing.T) {
	guide, _, _ := strings.Cut(clusterGuide(t, "standing-cluster.md"), "\n## On several machines\n")
	if diff := cmp.Diff(threeWays(t), shellBlocks(guide)); diff != "" {
		t.Error(diff)
	}
}

func TestREADMEOnOneMachine(t *testing.T) {
	w := newLaptop(t)
	tier.Program(t, "grpcurl", "conda-forge: grpcurl")
	tier.Program(t, "jq", "Debian: jq")
	ways := threeWays(t)

	// On a busy machine the nodes may start more slowly than submit waits. The namespace of processes ends them with the shell.
	script := strings.Replace(ways[0], "lockstep submit", "lockstep cluster ready --workers 3\nlockstep submit", 1) + "{\n" + ways[1] + "} >grpc.json\n"
	out := w.foreground("laptop", "unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-euo", "pipefail", "-c", script)
	shown := regexp.MustCompile("(?s)```text\n(.*?)\n```").FindStringSubmatch(clusterGuide(t, "standing-cluster.md"))[1]
	w.shows(typed{shown: strings.Split(shown, "\n")}, out) // the guide begins with the same commands
	w.printed = out + w.foreground("laptop", "lockstep", "train", "examples/digits/job.yaml")
	w.checkSameHash()

	var job struct {
		Result        struct{ TestMetrics map[string]float64 }
		WeightsSha256 string
	}
	answer := readFile(t, filepath.Join(w.dir, "laptop", "grpc.json"))
	noError(t, json.Unmarshal([]byte(answer), &job))
	if job.Result.TestMetrics["accuracy"] < 0.9 || !strings.Contains(w.printed, "weights sha256:"+job.WeightsSha256+"\n") {
		t.Errorf("want the test metrics and the hash of lockstep train, got:\n%s", answer)
	}
}
