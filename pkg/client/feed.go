package client

import (
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/lockstep-ml/lockstep/internal/storage/batchfile"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// PollFeed returns which batches a job with the field feed takes now. It waits a moment if there are none.
func (c *Client) PollFeed(ctx context.Context, id string) (wanted *pb.PollFeedResponse, err error) {
	err = c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (_ bool, err error) {
		wanted, err = pb.NewFeedClient(conn).Poll(ctx, &pb.PollFeedRequest{JobId: c.known.of(id), Lease: c.lease(id)})
		return false, err
	})
	c.polled.set(id, wanted)
	return wanted, err
}

// AppendFeed offers such a job the batches from a step on; only PollFeed tells whether it has taken them. It
// is for use within this module.
func (c *Client) AppendFeed(ctx context.Context, id string, first int64, batches []batchfile.Batch) error {
	head := &pb.AppendBatchesRequest{JobId: c.known.of(id), Lease: c.lease(id), FirstStep: first, Steps: int64(len(batches)), File: &pb.FilePart{}}
	messages := []*pb.AppendBatchesRequest{head}
	hash := sha256.New()
	chain, known := c.chainBefore(id, first)
	for _, b := range batches {
		hash.Write(b)
		head.File.Size += int64(len(b))
		chain.Add(b.Digest())
		for chunk := range slices.Chunk(b, batchfile.ChunkBytes) {
			messages = append(messages, &pb.AppendBatchesRequest{Data: chunk})
		}
	}
	head.File.Sha256, head.LastSha256 = hash.Sum(nil), chain.Last.String()
	if known {
		head.BatchesSha256 = chain.All.String()
	}

	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()

		stream, err := pb.NewFeedClient(conn).Append(ctx)
		for i := 0; err == nil && i < len(messages); i++ {
			err = stream.Send(messages[i])
		}
		if err == nil || errors.Is(err, io.EOF) { // CloseAndRecv has the coordinator's error
			_, err = stream.CloseAndRecv()
		}
		if status.Code(err) == codes.Aborted {
			return false, nil
		}
		return false, err
	})
}

// chainBefore returns the hash chain of a job's batches before a step, if the last poll has told it.
func (c *Client) chainBefore(id string, step int64) (chain batchfile.Chain, known bool) {
	wanted := c.polled.get(id)
	if step == 0 || wanted.GetNext() != step {
		return chain, step == 0
	}
	err := chain.All.UnmarshalText([]byte(wanted.BatchesSha256))
	return chain, err == nil
}
