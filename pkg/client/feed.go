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
// The argument packed must be the Packed field of the last PollFeed response. The callback sent is called after the
// last byte of each attempt has been sent. AppendFeed is intended only for use within this module.
func (c *Client) AppendFeed(ctx context.Context, id string, shard batchfile.Shard, packed bool, sent func()) (err error) {
	head := &pb.AppendBatchesRequest{
		JobId: c.known.of(id), Lease: c.lease(id), FirstStep: shard.First, Steps: int64(len(shard.Batches)),
		LastSha256: shard.Chain.Last.String(), BatchesSha256: shard.Chain.All.String(), File: &pb.FilePart{},
	}
	if packed {
		head.Crc32C = shard.Checksum()
	} else {
		shard.Batches, head.File.Sha256, err = unpacked(shard.Batches)
		if err != nil {
			return err
		}
	}
	head.File.Size = shard.Bytes()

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

// unpacked converts batches to the uncompressed format that coordinators of release 0.8 require. It also returns the
// SHA-256 of the concatenated result.
func unpacked(batches []batchfile.Batch) (all []batchfile.Batch, sum []byte, err error) {
	hash := sha256.New()
	for _, b := range batches {
		plain, err := b.Unpacked()
		if err != nil {
			return nil, nil, err
		}
		hash.Write(plain)
		all = append(all, plain)
	}
	return all, hash.Sum(nil), nil
}
