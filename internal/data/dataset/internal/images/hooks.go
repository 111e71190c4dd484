package images

import (
	"context"

	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/imagecache"
	"github.com/lockstep-ml/lockstep/internal/storage/datacache"
	"github.com/lockstep-ml/lockstep/pkg/shard"
)

func (o *Images) hooks() core.Hooks {
	return core.Hooks{
		Ignored:    o.ignored,
		ShardBytes: func(files, _ int64) int64 { return files * PixelBytes(o) },
		OpenDecoded: func(ctx context.Context, dir datacache.Dir, key ...any) *imagecache.Images {
			return imagecache.Open(ctx, dir, datacache.Key("images", key, Encoder(o), Rules(o), o.SkipUnlabeled, o.Masks))
		},
		Parts:           partFiles,
		BitDepth:        o.BitDepth,
		BlackLevel:      o.BlackLevel,
		BlackBackground: o.Black,
		PixelFields:     "data.",
		ClassFolders:    true,
		Stream:          o.stream,
		Splitter:        o.splitter,
		As:              func(fit shard.Fit) core.Options { return Fitted(o, fit) },
		Given:           o.given,
		FixedScales:     !o.Normalise,
	}
}

func (o *Images) ignored(under string) func(name string) bool {
	return func(name string) bool {
		rest, ok := NameUnder(name, under)
		return ok && rules{first: o.Decoder == FirstDecoder}.hidden(rest)
	}
}

func (o *Images) splitter(_ string, given int) int {
	if o.Decoder == FirstDecoder {
		return core.FirstSplitter
	}
	return given
}

// PixelBytes returns the size in bytes of one decoded and resized image.
func PixelBytes(o *Images) int64 {
	if o.Grey {
		return int64(o.Height) * int64(o.Width)
	}
	return 3 * int64(o.Height) * int64(o.Width)
}
