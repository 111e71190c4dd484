package localuser

import (
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"os/user"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/fstest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/status"
)

// clientsOf is a listener and its table of sockets, in which every client belongs to one simulated user.
type clientsOf struct {
	net.Listener
	uid int

	mu   sync.Mutex // guards rows
	rows string
}

func (c *clientsOf) Accept() (net.Conn, error) {
	conn, err := c.Listener.Accept()
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.rows += fmt.Sprintf("0: %s %s 01 0:0 0:0 0 %d 0 7 1\n", tableAddress(conn.RemoteAddr().String(), false), tableAddress(conn.LocalAddr().String(), false), c.uid)
	}
	return conn, err
}

func (c *clientsOf) Open(name string) (fs.File, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return fstest.MapFS{"tcp": {Data: []byte(c.rows)}}.Open(name)
}

func listen(t *testing.T) net.Listener {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// checkHealth serves gRPC on a listener, and returns the result of one call.
func checkHealth(t *testing.T, l net.Listener, options ...grpc.DialOption) error {
	server := grpc.NewServer()
	healthpb.RegisterHealthServer(server, health.NewServer())
	go server.Serve(l)
	defer server.Stop()
	conn, err := grpc.NewClient(l.Addr().String(), append(options, grpc.WithTransportCredentials(insecure.NewCredentials()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	_, err = healthpb.NewHealthClient(conn).Check(t.Context(), &healthpb.HealthCheckRequest{})
	return err
}

// getPage serves HTTP on a listener, and returns the response to one request.
func getPage(t *testing.T, l net.Listener) (code int, text string) {
	server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	go server.Serve(l)
	defer server.Close()
	response, err := http.Get("http://" + l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, string(body)
}

func TestPrivateAdmitsItsUserAndRoot(t *testing.T) {
	const owner, refused = 61001, "serves only the user with uid 61001, who can share it by restarting it with --private=false. You can also " + ownCluster
	for client, admitted := range map[int]bool{owner: true, 0: true, 61002: false} {
		open := func() net.Listener {
			l := &clientsOf{Listener: listen(t), uid: client}
			return byOwner(l, l, owner, "")
		}
		err := checkHealth(t, open())
		if admitted && err != nil || !admitted && (status.Code(err) != codes.PermissionDenied || !strings.Contains(err.Error(), refused)) {
			t.Errorf("uid %d over gRPC: %v", client, err)
		}
		code, text := getPage(t, open())
		if admitted && code != http.StatusOK || !admitted && (code != http.StatusForbidden || !strings.Contains(text, refused)) {
			t.Errorf("uid %d over HTTP: %d %s", client, code, text)
		}
	}
}

func TestPrivateAdmitsItsGroup(t *testing.T) {
	member, err := user.Lookup("nobody")
	if runtime.GOOS != "linux" || err != nil {
		t.Skip("this test needs Linux and its user nobody")
	}
	group, err := user.LookupGroupId(member.Gid)
	if err != nil {
		t.Fatal(err)
	}
	uid, err := strconv.Atoi(member.Uid)
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		client int
		group  string
		want   codes.Code
	}{{uid, group.Name, codes.OK}, {uid, group.Name[1:], codes.PermissionDenied}, {61002, group.Name, codes.PermissionDenied}} {
		l := &clientsOf{Listener: listen(t), uid: c.client}
		err := checkHealth(t, byOwner(l, l, 61001, c.group))
		if status.Code(err) != c.want {
			t.Errorf("uid %d at a node of the group %s: %v", c.client, c.group, err)
		}
		if err != nil && !strings.Contains(err.Error(), "usermod -aG "+c.group) {
			t.Errorf("the refusal does not explain how to join the group: %v", err)
		}
	}
}

func TestPrivateDropsAClientWithoutOwner(t *testing.T) {
	if err := checkHealth(t, byOwner(listen(t), fstest.MapFS{}, os.Geteuid(), "")); status.Code(err) != codes.Unavailable {
		t.Errorf("got %v, want Unavailable", err)
	}
}

func TestPrivateWithTheTablesOfThisSystem(t *testing.T) {
	if !Supported() {
		t.Skip("this system does not reveal the owners of sockets")
	}
	l := listen(t)
	if err := PortError(l.Addr().String()); err != nil {
		t.Errorf("the user's own port: %v", err)
	}
	if err := checkHealth(t, ByOwner(l, "")); err != nil {
		t.Error(err)
	}
}
