package client

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxResends limits how often an upload is repeated because the cluster lost data that it had received, for example
// because a coordinator failed.
const maxResends = 3

// AddData uploads local files and makes them the newest version of a named dataset, which jobs can refer to with "data:
// {name: …}". Files that the cluster already has are not sent again. If the newest version already consists of the same
// files, nothing changes, and the response's Added field is false.
//
// The keys of files are slash-separated paths within the dataset, and the values are local paths. The progress callback
// may be nil.
func (c *Client) AddData(ctx context.Context, name string, files map[string]string, progress Progress) (*pb.AddDataResponse, error) {
	return c.addData(ctx, name, nil, files, progress)
}

// AddLabelledData is like [Client.AddData], but also sets the labels that a worker must have to train on any version of
// the dataset.
func (c *Client) AddLabelledData(ctx context.Context, name string, labels []string, files map[string]string, progress Progress) (*pb.AddDataResponse, error) {
	return c.addData(ctx, name, new(strings.Join(labels, ",")), files, progress)
}

func (c *Client) addData(ctx context.Context, name string, labels *string, files map[string]string, progress Progress) (*pb.AddDataResponse, error) {
	p, err := blobstore.PackNamed(ctx, name, files, progress.of("reading"))
	if err != nil {
		return nil, err
	}
	for sent := 1; ; sent++ {
		if err := c.send(ctx, p, progress, c.patience); err != nil {
			return nil, err
		}
		var answer *pb.AddDataResponse
		err := c.datasets(ctx, func(ctx context.Context, d pb.DataSetsClient) (err error) {
			answer, err = d.Add(ctx, &pb.AddDataRequest{Name: name, DataRoot: p.ID, Labels: labels})
			return err
		})
		var refusal *Error
		if !errors.As(err, &refusal) || !refusal.DataMissing || sent == maxResends {
			return answer, err
		}
	}
}

// MayAddData returns an error if the user is not allowed to add a version to the named dataset. Call it before starting
// a large upload.
func (c *Client) MayAddData(ctx context.Context, name string) error {
	err := c.datasets(ctx, func(ctx context.Context, d pb.DataSetsClient) error {
		_, err := d.Add(ctx, &pb.AddDataRequest{Name: name, DataRoot: blobstore.Unsent})
		return err
	})
	var refusal *Error
	if errors.As(err, &refusal) && refusal.DataMissing {
		return nil
	}
	return err
}

// DataSets returns all versions of all named datasets, sorted by name and then by version.
func (c *Client) DataSets(ctx context.Context) (all []*pb.DataVersion, err error) {
	err = c.datasets(ctx, func(ctx context.Context, d pb.DataSetsClient) error {
		answer, err := d.List(ctx, &pb.ListDataRequest{})
		all = answer.GetVersions()
		return err
	})
	return all, err
}

// RemoveData removes one version of a named dataset, or all versions if version is 0. It returns an Error with the code
// FailedPrecondition if an unfinished job uses one of those versions.
func (c *Client) RemoveData(ctx context.Context, name string, version int) error {
	return c.datasets(ctx, func(ctx context.Context, d pb.DataSetsClient) error {
		_, err := d.Remove(ctx, &pb.RemoveDataRequest{Name: name, Version: int32(version)})
		return err
	})
}

// datasets calls do with a client for the DataSets service, and fails over to other coordinators as needed.
func (c *Client) datasets(ctx context.Context, do func(context.Context, pb.DataSetsClient) error) error {
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		return false, do(ctx, pb.NewDataSetsClient(conn))
	})
}
