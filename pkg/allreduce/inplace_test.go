package allreduce

import (
	"context"
	"errors"
	"net"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/lockstep-ml/lockstep/internal/testing/simnet"
	"github.com/lockstep-ml/lockstep/internal/transport/ringlink"
)

// ones is a payload in which every number is 1.
type ones struct{}

func (ones) Read(p []byte) error {
	v, _ := numbersIn[int32](p)
	for i := range v {
		v[i] = 1
	}
	return nil
}

func TestInPlaceTakesOnlySegmentsOfTheOperation(t *testing.T) {
	const chunk = pieceBytes/4 + 5 // more than one piece
	s, err := NewSchedule(0, 2, 2*chunk, Options{})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name   string
		change func(*ringlink.Header, *inPlace)
		want   [2]int32 // in each chunk; 7 if the segment is not taken
	}{
		{"reduce-scatter", func(*ringlink.Header, *inPlace) {}, [2]int32{7, 8}},
		{"all-gather", func(h *ringlink.Header, p *inPlace) { h.Round = 1; p.sent.Add(1) }, [2]int32{1, 7}},
		{"all-gather during the send of its chunk", func(h *ringlink.Header, _ *inPlace) { h.Round = 1 }, [2]int32{7, 7}},
		{"after the end", func(_ *ringlink.Header, p *inPlace) { p.end() }, [2]int32{7, 7}},
		{"generation", func(h *ringlink.Header, _ *inPlace) { h.Generation++ }, [2]int32{7, 7}},
		{"operation", func(h *ringlink.Header, _ *inPlace) { h.Operation++ }, [2]int32{7, 7}},
		{"kind", func(h *ringlink.Header, _ *inPlace) { h.Kind = ringlink.Float32 }, [2]int32{7, 7}},
		{"elements", func(h *ringlink.Header, _ *inPlace) { h.Elements++ }, [2]int32{7, 7}},
		{"block", func(h *ringlink.Header, _ *inPlace) { h.Block++ }, [2]int32{7, 7}},
		{"round", func(h *ringlink.Header, _ *inPlace) { h.Round = 2 }, [2]int32{7, 7}},
		{"segment", func(h *ringlink.Header, _ *inPlace) { h.Segment++ }, [2]int32{7, 7}},
		{"bytes", func(h *ringlink.Header, _ *inPlace) { h.Bytes += 4 }, [2]int32{7, 7}},
	} {
		p, err := newInPlace()
		if err != nil {
			t.Fatal(err)
		}
		v := slices.Repeat([]int32{7}, 2*chunk)
		h := ringlink.Header{Generation: 3, Operation: 4, Kind: ringlink.Int32, Elements: 2 * chunk, Bytes: 4 * chunk}
		p.begin(bytesOf(v), s, h)
		c.change(&h, p)
		taken, err := p.receive(h, ones{})
		if err != nil || taken != (c.want != [2]int32{7, 7}) {
			t.Errorf("%s: taken %t, error %v", c.name, taken, err)
		}
		if !slices.Equal(v, append(slices.Repeat(c.want[:1], chunk), slices.Repeat(c.want[1:], chunk)...)) {
			t.Errorf("%s: the chunks are not filled with %v", c.name, c.want)
		}
	}
}

// pausingDialer makes connections that stop for five seconds in the middle of each long write.
type pausingDialer struct{ Dialer }

func (d pausingDialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := d.Dialer.DialContext(ctx, network, address)
	return pausingConn{conn}, err
}

type pausingConn struct{ net.Conn }

func (c pausingConn) Write(p []byte) (int, error) {
	if len(p) < 1000 {
		return c.Conn.Write(p)
	}
	n, _ := c.Conn.Write(p[:500]) // the second write fails too
	time.Sleep(5 * time.Second)
	m, err := c.Conn.Write(p[n:])
	return n + m, err
}

// TestFailedSumReleasesTheVector stops a neighbour in the middle of a segment. The sum must end
// at its deadline, and the rest of the segment must not reach the vector afterwards.
func TestFailedSumReleasesTheVector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		port, creds := simnet.New(time.Millisecond).Port("host"), insecure.NewCredentials()
		members := []Member{{ID: "a", Address: "host:1"}, {ID: "b", Address: "host:2"}}
		var vectors [2][]int32
		var errs [2]error
		var took [2]time.Duration
		for rank, dialer := range []Dialer{port, pausingDialer{port}} {
			hub := NewHub(HubOptions{Dialer: dialer, NoSharedMemory: true})
			server := grpc.NewServer(grpc.Creds(hub.ServerCredentials(creds)))
			defer hub.Stop()
			defer server.Stop()
			go server.Serve(port.Listen(members[rank].Address))
			vectors[rank] = slices.Repeat([]int32{1}, 1000)
			go func() {
				conn, err := hub.Join(t.Context(), Membership{Job: "job", Generation: 1, Rank: rank, Members: members}, creds)
				if err != nil {
					t.Error(err)
					return
				}
				defer conn.Close()
				r, _ := conn.Ring(Options{StepTimeout: time.Second})
				time.Sleep(time.Duration(rank) * 100 * time.Millisecond) // rank 0 begins first
				began := time.Now()
				errs[rank] = sum(t.Context(), r, vectors[rank], ringlink.Int32)
				took[rank] = time.Since(began)
				clear(vectors[rank])
				time.Sleep(10 * time.Second)
			}()
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if !errors.Is(errs[0], ErrTimeout) || took[0] > 1100*time.Millisecond {
			t.Errorf("the sum ended after %s with %v, want a timeout after 1s", took[0], errs[0])
		}
		if slices.Max(vectors[0]) != 0 {
			t.Error("the vector changed after the sum had returned")
		}
	})
}
