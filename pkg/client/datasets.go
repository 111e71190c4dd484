package client

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/grpc"

	"github.com/lockstep-ml/lockstep/internal/storage/blobstore"
	pb "github.com/lockstep-ml/lockstep/proto/lockstep/v1"
)

// maxResends is the number of times that data may be missing after they were sent, because a
// coordinator was lost.
const maxResends = 3

// AddData sends files of this machine to the cluster, as far as it does not have them, and makes
// them the newest version of a named dataset. Jobs refer to it by "data: {name: …}". files maps
// their paths within the dataset, with slashes, to those on this machine. If the newest version
// has the same files, nothing changes, and the answer says so. progress may be nil.
func (c *Client) AddData(ctx context.Context, name string, files map[string]string, progress Progress) (*pb.AddDataResponse, error) {
	return c.addData(ctx, name, nil, files, progress)
}

// AddLabelledData is AddData, and also sets the labels that workers must have to train on any version of the dataset.
func (c *Client) AddLabelledData(ctx context.Context, name string, labels []string, files map[string]string, progress Progress) (*pb.AddDataResponse, error) {
	return c.addData(ctx, name, new(strings.Join(labels, ",")), files, progress)
}

func (c *Client) addData(ctx context.Context, name string, labels *string, files map[string]string, progress Progress) (*pb.AddDataResponse, error) {
	p, err := blobstore.PackNamed(ctx, name, files, progress.of("reading"))
	if err != nil {
		return nil, err
	}
	for sent := 1; ; sent++ {
		if err := c.send(ctx, p, progress); err != nil {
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

// MayAddData returns an error if this user may not add a version to a named dataset. Ask before you
// send much.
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

// DataSets returns all versions of the named datasets, by name and version.
func (c *Client) DataSets(ctx context.Context) (all []*pb.DataVersion, err error) {
	err = c.datasets(ctx, func(ctx context.Context, d pb.DataSetsClient) error {
		answer, err := d.List(ctx, &pb.ListDataRequest{})
		all = answer.GetVersions()
		return err
	})
	return all, err
}

// RemoveData removes a version of a named dataset, or with version 0 all of them. It returns an
// Error with the code FailedPrecondition while a job that has not ended uses one.
func (c *Client) RemoveData(ctx context.Context, name string, version int) error {
	return c.datasets(ctx, func(ctx context.Context, d pb.DataSetsClient) error {
		_, err := d.Remove(ctx, &pb.RemoveDataRequest{Name: name, Version: int32(version)})
		return err
	})
}

// datasets is call for the DataSets service.
func (c *Client) datasets(ctx context.Context, do func(context.Context, pb.DataSetsClient) error) error {
	return c.retryConn(ctx, func(ctx context.Context, conn *grpc.ClientConn) (bool, error) {
		return false, do(ctx, pb.NewDataSetsClient(conn))
	})
}
