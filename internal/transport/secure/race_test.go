package secure

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

// As for other programs, ":7400" is a port of this machine.
func TestAddressWithoutAHost(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, err := net.SplitHostPort(l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	conn, err := dial(t.Context(), ":"+port)
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}

// A machine is reached although its first addresses do not answer.
func TestAddressesThatDoNotAnswer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		here, there := net.Pipe()
		defer there.Close()
		call := func(ctx context.Context, address string) (net.Conn, error) {
			switch address {
			case "works":
				return here, nil
			case "refuses":
				return nil, errors.New("refused")
			}
			<-ctx.Done()
			return nil, ctx.Err()
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		begin := time.Now()
		conn, err := race(ctx, []string{"refuses", "silent", "silent", "works"}, call)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if took := time.Since(begin); took != 2*fallbackDelay {
			t.Errorf("took %s, want %s", took, 2*fallbackDelay)
		}
		if _, err := race(ctx, []string{"refuses", "silent"}, call); err == nil || err.Error() != "refused" {
			t.Errorf("no address works: %v", err)
		}
	})
}
