package localuser

import (
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"os"
	"strings"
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
	row string // the table's row for the connection that was accepted last
}

func (c *clientsOf) Accept() (net.Conn, error) {
	conn, err := c.Listener.Accept()
	if err == nil {
		c.row = fmt.Sprintf("0: %s %s 01 0:0 0:0 0 %d 0 7 1\n", tableAddress(conn.RemoteAddr().String(), false), tableAddress(conn.LocalAddr().String(), false), c.uid)
	}
	return conn, err
}

func (c *clientsOf) Open(name string) (fs.File, error) {
	return fstest.MapFS{"tcp": {Data: []byte(c.row)}}.Open(name)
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
func checkHealth(t *testing.T, l net.Listener) error {
	server := grpc.NewServer()
	healthpb.RegisterHealthServer(server, health.NewServer())
	go server.Serve(l)
	defer server.Stop()
	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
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
	const owner, refused = 61001, "serves only the user with uid 61001, who can share it by starting it with --listen; otherwise " + ownCluster
	for client, admitted := range map[int]bool{owner: true, 0: true, 61002: false} {
		open := func() net.Listener {
			l := &clientsOf{Listener: listen(t), uid: client}
			return private(l, l, owner)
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

func TestPrivateDropsAClientWithoutOwner(t *testing.T) {
	if err := checkHealth(t, private(listen(t), fstest.MapFS{}, os.Geteuid())); status.Code(err) != codes.Unavailable {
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
	if err := checkHealth(t, Private(l)); err != nil {
		t.Error(err)
	}
}
