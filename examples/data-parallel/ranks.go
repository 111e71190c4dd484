package main

import (
	"context"
	"fmt"
	"net"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/lockstep-ml/lockstep/pkg/allreduce"
)

// runRanks connects a ring over loopback, calls work on each rank, and returns the results. Here the ranks are
// goroutines. On a cluster, each rank would be a process with its own gRPC server and hub, and all would use the same
// list of members.
func runRanks(size int, work func(context.Context, *allreduce.Ring) (string, error)) ([]string, error) {
	creds := insecure.NewCredentials()
	hubs, members := make([]*allreduce.Hub, size), make([]allreduce.Member, size)
	for rank := range size {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			return nil, err
		}
		members[rank] = allreduce.Member{ID: fmt.Sprint("rank-", rank), Address: listener.Addr().String()}
		hubs[rank] = allreduce.NewHub(allreduce.HubOptions{})
		defer hubs[rank].Stop()
		server := grpc.NewServer(grpc.Creds(hubs[rank].ServerCredentials(creds)))
		defer server.Stop()
		go server.Serve(listener)
	}

	results := make([]string, size)
	ranks, ctx := errgroup.WithContext(context.Background())
	for rank, hub := range hubs {
		ranks.Go(func() error {
			conn, err := hub.Join(ctx, allreduce.Membership{Job: "circle", Generation: 1, Rank: rank, Members: members}, creds)
			if err != nil {
				return err
			}
			defer conn.Close()

			ring, err := conn.Ring(allreduce.Options{})
			if err == nil {
				results[rank], err = work(ctx, ring)
			}
			return err
		})
	}
	return results, ranks.Wait()
}
