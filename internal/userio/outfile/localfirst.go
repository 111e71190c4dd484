package outfile

import (
	"context"
	"errors"
	"io"
	"os"

	"github.com/lockstep-ml/lockstep/internal/models/delta"
	"github.com/lockstep-ml/lockstep/internal/storage/atomicfile"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/internal/storage/digest"
	"github.com/lockstep-ml/lockstep/pkg/client"
)

// localFirst is a Downloader that avoids the network if it can. If a worker on this machine has advertised the model in
// the shared data cache, localFirst copies the worker's file. Otherwise it downloads the model from the cluster.
type localFirst struct {
	client *client.Client
	cache  datacache.Dir
}

func (n localFirst) Download(ctx context.Context, id string, w io.Writer) error {
	f, _ := w.(*os.File)
	// Try the local copy only if the destination is an empty regular file. Otherwise a corrupt copy could not be
	// undone.
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() || info.Size() > 0 {
		return n.client.Download(ctx, id, w)
	}

	j, _ := n.client.Job(ctx, id) // Ignore the error: the download below reports it.
	if offer, ok := n.cache.Offered(j.GetWeightsSha256()); ok && copyOffer(ctx, offer, f) {
		return nil
	}

	// Discard any partial or corrupt copy before downloading the model.
	_, err := f.Seek(0, io.SeekStart)
	if err = errors.Join(err, f.Truncate(0)); err != nil {
		return err
	}
	return n.client.Download(ctx, id, w)
}

// copyOffer copies the model that a local worker has advertised, merged with its base weights. It reports whether the
// copy is complete and has the expected checksum.
func copyOffer(ctx context.Context, offer datacache.Offer, to io.Writer) bool {
	file, err := atomicfile.Open(offer.Path)
	if err != nil {
		return false
	}
	// Open the base files at their recorded paths, which only models from a temporary cluster have.
	model, err := delta.Join(file, func(b delta.Base) (*os.File, error) { return os.Open(b.Path) })
	if err != nil {
		return false
	}
	defer model.Close() // The files are only read, so the error from Close does not matter.

	sum, err := digest.Expect(offer.Sum).Read(ctx, io.TeeReader(model, to), offer.Size)
	return err == nil && sum == offer.Sum
}
