package coordinator

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/transport/secure"
	"github.com/lockstep-ml/lockstep/pkg/coordinator/internal/raftnode"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

func TestValidateReportsAll(t *testing.T) {
	err := Config{Peers: map[string]string{"c2": "nowhere"}, Listen: ":7", WorkerTTL: time.Second, KeepRuns: 10}.Validate()
	if err == nil {
		t.Fatal("accepted")
	}
	for _, want := range []string{"--id is missing", "--data-dir is missing", "--advertise \":7\"", "c2=nowhere of --peers", "three heartbeat", "--keep-runs 10"} {
		if !strings.Contains(err.Error(), want) {
			t.Errorf("no %q in:\n%v", want, err)
		}
	}
	long := strings.Repeat("c", raftnode.MaxName)
	group := map[string]string{long: "127.0.0.1:7400", "c2": "127.0.0.1:7401"}
	if err := (Config{ID: long, Listen: "127.0.0.1:7400", Peers: group, DataDir: "d"}).Validate(); err == nil || !strings.Contains(err.Error(), "at most 255") {
		t.Errorf("an id that is too long for the others: %v", err)
	}
	if err := (Config{ID: "c1", Listen: "127.0.0.1:7400", DataDir: "d"}).Validate(); err != nil {
		t.Errorf("a single node: %v", err)
	}
}

// gRPC and Raft share the port with TLS too, and nobody gets in without a certificate.
func TestGroupUnderTLS(t *testing.T) {
	dir := t.TempDir()
	now := time.Now()
	if err := errors.Join(secure.GenerateCA(dir, now), secure.Issue(dir, "c1", []string{"127.0.0.1"}, now)); err != nil {
		t.Fatal(err)
	}
	security := secure.Files(dir, "c1")
	peers, listeners := map[string]string{}, map[string]net.Listener{}
	for _, id := range []string{"c1", "c2", "c3"} {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		peers[id], listeners[id] = l.Addr().String(), l
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan error, 3)
	for id, l := range listeners {
		conf := Config{ID: id, Peers: peers, DataDir: filepath.Join(dir, id), Listener: l, Security: security, PageToken: filepath.Join(dir, "token"), ElectionTimeout: 200 * time.Millisecond, noSync: true}
		go func() { done <- Run(ctx, conf) }()
	}
	defer func() {
		cancel()
		for range 3 {
			if err := <-done; err != nil {
				t.Error(err)
			}
		}
	}()
	options, err := secure.DialOptions(security)
	if err != nil {
		t.Fatal(err)
	}
	conn, err := grpc.NewClient(peers["c1"], options...)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ask, stop := context.WithTimeout(ctx, patient)
	defer stop()
	if _, err := pb.NewJobsClient(conn).List(ask, &pb.ListRequest{}, grpc.WaitForReady(true)); err != nil {
		t.Errorf("list over TLS: %v", err)
	}
	nodes, err := pb.NewJobsClient(conn).Nodes(ask, &pb.NodesRequest{})
	for _, n := range nodes.GetCoordinators() {
		if !n.Alive || !n.CertificateEnds.AsTime().Equal(security.Ends()) {
			t.Errorf("coordinator %v, want a certificate until %s", n, security.Ends())
		}
	}
	if len(nodes.GetCoordinators()) != 3 {
		t.Errorf("%v, %v", nodes, err)
	}
	browser, err := secure.ClientTLS(security)
	if err != nil {
		t.Fatal(err)
	}
	browse := http.Client{Transport: &http.Transport{TLSClientConfig: browser(), ForceAttemptHTTP2: true}} // offers HTTP/2 and 1.1, as browsers do
	defer browse.CloseIdleConnections()
	if page, err := browse.Get("https://" + peers["c2"]); err != nil || page.StatusCode != http.StatusOK {
		t.Errorf("the web UI over TLS: %v, %v", page, err)
	} else {
		page.Body.Close()
	}
	for name, conf := range map[string]*tls.Config{"plain": nil, "no certificate": {InsecureSkipVerify: true}, "as a browser": {InsecureSkipVerify: true, NextProtos: []string{"http/1.1"}}} {
		if err := speak(peers["c2"], conf); err == nil {
			t.Errorf("%s: got in", name)
		}
	}
	signIn(t, "https://"+peers["c2"], filepath.Join(dir, "token"))
}

// signIn uses the web UI as a browser without a certificate.
func signIn(t *testing.T, address, file string) {
	t.Helper()
	token, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	jar, err := cookiejar.New(nil)
	if err != nil {
		t.Fatal(err)
	}
	stranger := http.Client{Jar: jar, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true}}
	defer stranger.CloseIdleConnections()
	for _, step := range []struct {
		do   func() (*http.Response, error)
		want int
	}{
		{func() (*http.Response, error) { return stranger.Get(address + "/api/runs") }, http.StatusUnauthorized},
		{func() (*http.Response, error) {
			return stranger.PostForm(address+"/sign-in", url.Values{"token": {string(token)}})
		}, http.StatusOK},
		{func() (*http.Response, error) { return stranger.Get(address + "/api/runs") }, http.StatusOK},
	} {
		answer, err := step.do()
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		if answer.StatusCode != step.want {
			t.Errorf("%s: status %d, want %d", answer.Request.URL, answer.StatusCode, step.want)
		}
	}
}

// speak opens a connection as a stranger and reports whether anything answers.
func speak(address string, conf *tls.Config) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(patient)); err != nil {
		return err
	}
	if conf != nil {
		conn = tls.Client(conn, conf)
	}
	if _, err := io.WriteString(conn, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\x00\x00\x00\x04\x00\x00\x00\x00\x00"); err != nil {
		return err
	}
	answer := make([]byte, 9) // a SETTINGS frame
	if _, err := io.ReadFull(conn, answer); err != nil {
		return err
	}
	if answer[3] != 4 {
		return errors.New("not HTTP/2")
	}
	return nil
}
