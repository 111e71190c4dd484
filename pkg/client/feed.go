package client

import (
	"context"
	"errors"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// PollFeed returns the range of training batches that a job is ready to accept. It applies to jobs that receive their
// batches from a client while they train, which a job file requests with the "feed" field. If the job accepts no
// batches at the moment, PollFeed waits briefly before returning.
func (c *Client) PollFeed(ctx context.Context, id string) (wanted *pb.PollFeedResponse, err error) {
	err = c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (_ bool, err error) {
		wanted, err = pb.NewFeedClient(conn).Poll(ctx, &pb.PollFeedRequest{JobId: c.known.of(id), Lease: c.lease(id)})
		return false, err
	})
	return wanted, err
}

// AppendFeed sends a shard of consecutive batches to a job that receives its training data from this client. A nil
// error does not guarantee that the job accepted the shard; call PollFeed to find out.
//
// The callback sent is called after the last byte of each attempt has been sent. AppendFeed is intended only for use
// within this module.
func (c *Client) AppendFeed(ctx context.Context, id string, shard batchfile.Shard, sent func()) error {
	head := &pb.AppendBatchesRequest{
		JobId: c.known.of(id), Lease: c.lease(id), FirstStep: shard.First, Steps: int64(len(shard.Batches)),
		LastSha256: shard.Chain.Last.String(), BatchesSha256: shard.Chain.All.String(),
		File: &pb.FilePart{Size: shard.Bytes()}, Crc32C: shard.Checksum(),
	}

	messages := []*pb.AppendBatchesRequest{head}
	for _, b := range shard.Batches {
		for chunk := range slices.Chunk(b, batchfile.ChunkBytes) {
			messages = append(messages, &pb.AppendBatchesRequest{Data: chunk})
		}
	}

	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()

		stream, err := pb.NewFeedClient(conn).Append(ctx)
		for i := 0; err == nil && i < len(messages); i++ {
			err = stream.Send(messages[i])
		}
		sent()
		// If Send returns io.EOF, the coordinator's actual error comes from CloseAndRecv.
		if err == nil || errors.Is(err, io.EOF) {
			_, err = stream.CloseAndRecv()
		}
		if status.Code(err) == codes.Aborted {
			return false, nil
		}
		return false, err
	})
}
