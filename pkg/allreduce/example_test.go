package allreduce_test

import (
	"context"
	"fmt"
	"log"
	"net"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

// Three ranks sum a vector over loopback. They are goroutines here; on a cluster each is a process
// with its own server and hub, and all know the same members.
func Example() {
	vectors := [][]int32{{1, 2}, {10, 20}, {100, 200}}
	creds := insecure.NewCredentials()

	var hubs []*allreduce.Hub
	var members []allreduce.Member
	for rank := range vectors {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			log.Fatal(err)
		}
		hub := allreduce.NewHub(allreduce.HubOptions{})
		defer hub.Stop()
		server := grpc.NewServer(grpc.Creds(hub.ServerCredentials(creds)))
		defer server.Stop()
		go server.Serve(listener)

		hubs = append(hubs, hub)
		members = append(members, allreduce.Member{ID: fmt.Sprint("rank-", rank), Address: listener.Addr().String()})
	}

	ranks, ctx := errgroup.WithContext(context.Background())
	for rank, hub := range hubs {
		ranks.Go(func() error {
			conn, err := hub.Join(ctx, allreduce.Membership{Job: "example", Generation: 1, Rank: rank, Members: members}, creds)
			if err != nil {
				return err
			}
			defer conn.Close()

			ring, err := conn.Ring(allreduce.Options{})
			if err != nil {
				return err
			}
			return ring.SumInt32(ctx, vectors[rank])
		})
	}
	if err := ranks.Wait(); err != nil {
		log.Fatal(err)
	}
	fmt.Println(vectors)
	// Output: [[111 222] [111 222] [111 222]]
}
