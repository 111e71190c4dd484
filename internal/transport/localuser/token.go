package localuser

import (
	"bufio"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
)

// A node's port carries gRPC, Raft and HTTP, so the token admits a whole connection rather than a request. A client
// opens the connection as it would open one through an HTTP proxy, because gRPC libraries know how to do that:
//
//	client: HEAD /, with a random challenge    node: HMAC(token, challenge)
//	client: CONNECT, with the token            node: 200 OK, and from then on any protocol
//
// The first exchange keeps a client from sending the token to another program, which may have taken the port after the
// node was killed. A node also makes a new token at each start, so a token is worthless once its node has stopped.
//
// python/src/lockstep/_local_token.py implements the same client.

const (
	challengeHeader, proofHeader = "Lockstep-Challenge", "Lockstep-Proof"
	// maxGreeting is how many bytes a client may send before it is admitted.
	maxGreeting = 64 << 10
)

// Home returns the path of name in the directory $LOCKSTEP_HOME, by default ~/.lockstep.
func Home(name string) (string, error) {
	if dir := os.Getenv("LOCKSTEP_HOME"); dir != "" {
		return filepath.Abs(filepath.Join(dir, name))
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", fmt.Errorf("%w: set LOCKSTEP_HOME to a directory for the cluster's files", err)
	}
	return filepath.Join(home, ".lockstep", name), nil
}

// tokenFile returns the path of the token of the node at an address, such as ~/.lockstep/tokens/127.0.0.1-7400.
func tokenFile(at netip.AddrPort) (string, error) {
	return Home(filepath.Join("tokens", fmt.Sprintf("%s-%d", strings.ReplaceAll(at.Addr().String(), ":", "_"), at.Port())))
}

// token is the secret of one run of a node.
type token string

// findToken returns the token of this user's node at IP:port, or "" if there is none.
func findToken(address string) token {
	at, err := netip.ParseAddrPort(address)
	if err != nil || !at.Addr().IsLoopback() {
		return ""
	}
	path, err := tokenFile(at)
	if err != nil {
		return ""
	}
	text, _ := os.ReadFile(path) // Ignore the error: most nodes have no token, and the others explain their refusal.
	return token(text)
}

// proof returns the answer to a challenge, which shows that the node knows the token without revealing it.
func (t token) proof(challenge string) string {
	mac := hmac.New(sha256.New, []byte(t))
	mac.Write([]byte(challenge))
	return hex.EncodeToString(mac.Sum(nil))
}

// credentials returns the value of the header Proxy-Authorization.
func (t token) credentials() string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte("lockstep:"+t))
}

// forBrowsers returns the secret that admits a browser to the web UI. A browser does not get the token itself, because
// it sends its cookies to all ports of a host.
func (t token) forBrowsers() string { return fmt.Sprintf("%.16x", sha256.Sum256([]byte(t))) }

func equal(a, b string) bool { return hmac.Equal([]byte(a), []byte(b)) }

// Link returns the URL at which this user opens the web UI of the coordinator at IP:port, which has no TLS.
func Link(address string) string {
	if t := findToken(address); t != "" {
		return fmt.Sprintf("http://%s/?token=%s", address, t.forBrowsers())
	}
	return "http://" + address
}

// Dial opens a TCP connection to IP:port. If a node of this user listens there and needs a token, Dial presents it.
func Dial(ctx context.Context, address string) (net.Conn, error) {
	t := findToken(address)
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil || t == "" {
		return conn, err
	}

	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	keep := context.AfterFunc(ctx, func() { conn.Close() })
	if t.present(conn) && keep() {
		return conn, nil
	}
	// The token was left behind by a node that was killed, and another server has the port now.
	conn.Close()
	return new(net.Dialer).DialContext(ctx, "tcp", address)
}

// present sends the token if the server proves that it knows it, and reports whether the server has admitted the client.
func (t token) present(conn net.Conn) bool {
	// Read single bytes, because a gRPC server starts to send as soon as the connection is admitted.
	answers := bufio.NewReader(io.LimitReader(byteReader{conn}, maxGreeting))
	ask := func(method, target, header, value string) (*http.Response, error) {
		if _, err := fmt.Fprintf(conn, "%s %s HTTP/1.1\r\nHost: localhost\r\n%s: %s\r\n\r\n", method, target, header, value); err != nil {
			return nil, err
		}
		return http.ReadResponse(answers, &http.Request{Method: method})
	}

	challenge := rand.Text()
	answer, err := ask(http.MethodHead, "/", challengeHeader, challenge)
	if err != nil || !equal(answer.Header.Get(proofHeader), t.proof(challenge)) {
		return false
	}
	answer, err = ask(http.MethodConnect, conn.RemoteAddr().String(), "Proxy-Authorization", t.credentials())
	return err == nil && answer.StatusCode == http.StatusOK
}

// byteReader reads one byte at a time, so that a buffer on top of it never reads ahead.
type byteReader struct{ io.Reader }

func (r byteReader) Read(p []byte) (int, error) { return r.Reader.Read(p[:min(len(p), 1)]) }
