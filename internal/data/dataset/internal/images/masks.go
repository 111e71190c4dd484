package images

import (
	"cmp"
	"context"
	"errors"
	"image"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/unicode15"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
)

// Datasets often keep a segmentation mask beside each photo, such as 1.png or 1_mask.png beside 1.jpg. A mask is not an
// example of its class. FindMasks looks at the pixels of a few such pairs, and the job records how the masks are named,
// in data.masks. Reading the data then needs only the names of the files.

// roleWord matches the words that tell a photo from its mask in a path. Resolved jobs rely on this list, so it must not
// change.
var roleWord = regexp.MustCompile(`^((image|img|photo|mask|seg|segmentation|label|annotation|gt)s?|ground|truth|groundtruth)$`)

// pathWord matches a number or a word of a lowercase path.
var pathWord = regexp.MustCompile(`[0-9]+|[^0-9/_. -]+`)

// pairedName is the path of an image, divided into what the image shows and which role it has.
type pairedName struct {
	// subjects holds the path without its role words and its extension, which a photo and its mask have in common. It
	// also holds the part before each role word, because a photo may have numbered masks, such as 1_mask_2.png.
	subjects []string
	// pattern is the rest of the path, such as *mask*.png for cat/1_mask.png, and *.jpg for cat/1.jpg.
	pattern string
	class   string
}

// pairedNameOf divides the path of an image, relative to the folder of its split.
func pairedNameOf(f File, s core.Split) (n pairedName) {
	name, _ := NameUnder(f.Name, s.Files.Under)
	name = unicode15.ToLower(name)

	var words []string
	for _, word := range pathWord.FindAllString(stem(name), -1) {
		if roleWord.MatchString(word) {
			n.subjects = append(n.subjects, strings.Join(words, " "))
			n.pattern += "*" + word
		} else {
			words = append(words, word)
		}
	}
	n.subjects = slices.Insert(n.subjects, 0, strings.Join(words, " "))
	n.pattern += "*" + path.Ext(name)
	n.class = unicode15.ToLower(f.class)
	return n
}

// mayMask reports whether the names allow n to be the mask of a photo with the same subject. A mask in another class
// folder must repeat the photo's class, as masks/cat/1.png does for cat/1.jpg. The folders photo and label may just as
// well be two classes whose files are both numbered from 1.
func (n pairedName) mayMask(photo pairedName) bool {
	namesSubject := func(word string) bool { return !roleWord.MatchString(word) }
	return n.pattern != photo.pattern && (n.class == photo.class || slices.ContainsFunc(pathWord.FindAllString(photo.class, -1), namesSubject))
}

// maskFilter returns a function that reports whether a file of a split is a mask. That is the case if its name has one
// of the patterns in o.Masks, and the split has a photo of the same subject.
func (o *Images) maskFilter(ctx context.Context, e *core.Env, s core.Split) (isMask func(File) bool, err error) {
	if len(o.Masks) == 0 || s.Unlabelled {
		return func(File) bool { return false }, nil
	}

	unfiltered, photos := *o, map[string]bool{}
	unfiltered.Masks, s.Seen = nil, nil
	err = unfiltered.allFiles(ctx, e, s, func(f File) error {
		if n := pairedNameOf(f, s); !slices.Contains(o.Masks, n.pattern) {
			photos[n.subjects[0]] = true
		}
		return nil
	})
	return func(f File) bool {
		n := pairedNameOf(f, s)
		return slices.Contains(o.Masks, n.pattern) && slices.ContainsFunc(n.subjects, func(subject string) bool { return photos[subject] })
	}, err
}

// Masks describes the masks in a job's data.
type Masks struct {
	Patterns []string // the sorted value for Images.Masks
	Count    int      // the number of files that the patterns leave out
}

// FindMasks looks for masks in all splits of a job.
func FindMasks(ctx context.Context, e *core.Env, splits []core.Split) (*Masks, error) {
	splits = slices.DeleteFunc(splits, func(s core.Split) bool { return s.Files.Path == "" })
	found := new(Masks)
	for _, s := range splits {
		patterns, err := maskPatterns(ctx, e, s)
		if err != nil && !errors.Is(err, errNoLabels) {
			return nil, err
		}
		found.Patterns = append(found.Patterns, patterns...)
	}
	slices.Sort(found.Patterns)
	found.Patterns = slices.Compact(found.Patterns)
	if len(found.Patterns) == 0 {
		return found, nil
	}

	for _, s := range splits {
		all, err := Count(ctx, nil, e, s)
		photos, maskErr := Count(ctx, &Images{Masks: found.Patterns}, e, s)
		if err := cmp.Or(err, maskErr); err != nil {
			return nil, err
		}
		found.Count += all - photos
	}
	return found, nil
}

// maskPatterns returns the patterns of the masks in a split. A pattern qualifies if three quarters of a sample of its
// files look like the masks of the images with which they are paired.
func maskPatterns(ctx context.Context, e *core.Env, s core.Split) (patterns []string, err error) {
	reader := &Images{SkipUnlabeled: true}
	var names []pairedName // indexed by File.number
	err = reader.allFiles(ctx, e, s, func(f File) error {
		names = append(names, pairedNameOf(f, s))
		return nil
	})
	samples := samplePairs(names)
	if err != nil || len(samples) == 0 {
		return nil, err
	}

	looks := map[int]look{}
	for _, pairs := range samples {
		for _, p := range pairs {
			looks[p.mask], looks[p.photo] = look{}, look{}
		}
	}
	err = reader.allFiles(ctx, e, s, func(f File) error {
		if _, sampled := looks[int(f.number)]; sampled {
			looks[int(f.number)] = lookOf(f)
		}
		return nil
	})

	isMask := func(p pair[int]) bool {
		// Masks in a class folder of their own take that whole class with them, so they must fit their photos exactly.
		mask, photo := looks[p.mask], looks[p.photo]
		return mask.isMaskOf(photo) && (mask.size == photo.size || names[p.mask].class == names[p.photo].class)
	}
	for kind, pairs := range samples {
		others := slices.DeleteFunc(slices.Clone(pairs), isMask)
		if 4*len(others) <= len(pairs) {
			patterns = append(patterns, kind.mask)
		}
	}
	return patterns, err
}

// pair holds the numbers or the patterns of two images, of which one may be the mask of the other.
type pair[T any] struct{ mask, photo T }

// samplePairs finds the images that have the same subject. For each combination of two patterns, it returns a few pairs
// that are spread over the whole split.
func samplePairs(names []pairedName) map[pair[string]][]pair[int] {
	const sampleSize = 16

	bySubject := map[string][]int{}
	for i, n := range names {
		if n.subjects[0] != "" { // The images in a Parquet file have no names.
			bySubject[n.subjects[0]] = append(bySubject[n.subjects[0]], i)
		}
	}

	samples := map[pair[string]][]pair[int]{}
	for mask, n := range names {
		for _, photo := range bySubject[n.subjects[0]] {
			if kind := (pair[string]{n.pattern, names[photo].pattern}); n.mayMask(names[photo]) {
				samples[kind] = append(samples[kind], pair[int]{mask, photo})
			}
		}
	}
	for kind, all := range samples {
		sample := make([]pair[int], min(len(all), sampleSize))
		for i := range sample {
			sample[i] = all[i*len(all)/len(sample)]
		}
		samples[kind] = sample
	}
	return samples
}

// look summarizes the pixels of an image. It is zero for an image that cannot be decoded.
type look struct {
	size      image.Point
	flat      float64 // the fraction of the pixels that have the same color as the pixel before them
	binary    float64 // the fraction of the pixels that are nearly black or nearly white
	thumbnail [16 * 16]byte
}

func lookOf(f File) (l look) {
	const tolerance = 16 // in gray levels

	data, err := f.Read()
	if err != nil {
		return l
	}
	img, err := imagefile.Decode(data, imagefile.Rules{})
	if err != nil {
		return l
	}

	l.size = image.Pt(img.Width, img.Height)
	r, g, b := img.RGB[0], img.RGB[1], img.RGB[2]
	for i := 1; i < len(r); i++ {
		if r[i] == r[i-1] && g[i] == g[i-1] && b[i] == b[i-1] {
			l.flat++
		}
		if max(r[i], g[i], b[i]) <= tolerance || min(r[i], g[i], b[i]) >= 255-tolerance {
			l.binary++
		}
	}
	l.flat /= float64(len(r))
	l.binary /= float64(len(r))
	imagefile.Resize{Channels: 1, Height: 16, Width: 16, Stretch: true}.Encode(l.thumbnail[:], img)
	return l
}

// isMaskOf reports whether an image has the proportions of the photo and consists of areas of one color, while the photo
// does not. It also requires that the two images differ, because a drawing is just as flat, and its copy as a JPEG file
// is not.
func (l look) isMaskOf(photo look) bool {
	const (
		minFlat       = 0.85 // Masks of defects reach 0.97, and photos of them at most 0.2.
		minLossyFlat  = 0.4  // Small masks in JPEG files reach 0.5, and the noise of a dark photo stays far below that.
		minMargin     = 0.1
		minDifference = 4 // in gray levels, on average
	)
	// Allow for the rounding of a scaled mask, and for a photo that its EXIF data turn upright while its mask has none.
	aspect := func(size image.Point) float64 { return float64(max(size.X, size.Y)) / float64(min(size.X, size.Y)) }
	if ratio := aspect(l.size) / aspect(photo.size); !(0.95 < ratio && ratio < 1.05) {
		return false
	}

	difference := 0
	for i, v := range l.thumbnail {
		difference += int(max(v, photo.thumbnail[i]) - min(v, photo.thumbnail[i]))
	}

	isFlat := l.flat >= minFlat && l.flat >= photo.flat+minMargin
	// JPEG compression and soft edges disturb the flat areas of a black and white mask, but barely change its colors.
	isBinary := l.flat >= minLossyFlat && l.binary >= minFlat && l.binary >= photo.binary+minMargin
	return (isFlat || isBinary) && difference >= minDifference*len(l.thumbnail)
}
