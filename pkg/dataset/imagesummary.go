package dataset

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
	"github.com/lockstep-ml/lockstep/pkg/dataset/internal/wording"
)

// PartPictures describes files of images.
type PartPictures struct {
	// Heights and Widths are the smallest and the largest, in pixels, of upright images.
	Heights [2]int `json:"heights"`
	Widths  [2]int `json:"widths"`
	// Turned are the images that were rotated by their EXIF orientation, Transparent those that
	// show the background.
	Turned      int64 `json:"turned"`
	Transparent int64 `json:"transparent"`
}

// String describes the images in a line.
func (p *PartPictures) String() string {
	span := func(s [2]int) string {
		if s[0] == s[1] {
			return fmt.Sprint(s[0])
		}
		return fmt.Sprintf("%d to %d", s[0], s[1])
	}
	text := fmt.Sprintf("images are %s pixels high and %s wide", span(p.Heights), span(p.Widths))
	if p.Turned > 0 {
		text += fmt.Sprintf("; %d rotated by their EXIF orientation", p.Turned)
	}
	if p.Transparent > 0 {
		text += fmt.Sprintf("; %d with transparent parts", p.Transparent)
	}
	return text
}

// addImage takes note of an image, if p is not nil.
func (p *Part) addImage(of *imagefile.Image) {
	if p == nil {
		return
	}
	if p.Pictures == nil {
		p.Pictures = &PartPictures{Heights: [2]int{of.Height, of.Height}, Widths: [2]int{of.Width, of.Width}}
	}
	all := p.Pictures
	all.Heights = [2]int{min(all.Heights[0], of.Height), max(all.Heights[1], of.Height)}
	all.Widths = [2]int{min(all.Widths[0], of.Width), max(all.Widths[1], of.Width)}
	if of.Turned {
		all.Turned++
	}
	if of.Transparent {
		all.Transparent++
	}
}

// skip takes note of a file that is left out, if p is not nil.
func (p *Part) skip(reason, file string) {
	if p == nil {
		return
	}
	i := slices.IndexFunc(p.Skipped, func(s Skipped) bool { return s.Reason == reason })
	if i < 0 {
		i = len(p.Skipped)
		p.Skipped = append(p.Skipped, Skipped{Reason: reason, File: file})
	}
	p.Skipped[i].Count++
}

// The reasons to skip images that may well be meant.
const (
	outsideClass = "in no folder of a class"
	brokenImage  = "broken"
)

// warnImages warns of images that are left out, if p is not nil.
func (p *Part) warnImages(field string) {
	if p == nil {
		return
	}
	remedies := map[string]string{outsideClass: "move them into one", brokenImage: "replace them"}
	for _, s := range p.Skipped {
		if remedy, meant := remedies[s.Reason]; meant {
			p.warnings = append(p.warnings, Warning{Field: field, File: p.File, Message: fmt.Sprintf("images are left out: %v; %s", s, remedy)})
		}
	}
}

// splitOfFolder returns the field of the job for a folder that is named like a split, or "".
func splitOfFolder(name string) string {
	match := splitFolder.FindStringSubmatch(name)
	for i, field := range []string{"train", "test", "validation"} {
		if match != nil && match[i+1] != "" {
			return field
		}
	}
	return ""
}

// splitFolder matches train, seg_test, val2017, Training Set and the like.
var splitFolder = regexp.MustCompile(`(?i)^(?:\w+[_ -])?(?:(train(?:ing)?)|(test(?:ing)?)|(val|valid|validation|dev|eval))[_ -]?(?:set|data|images|\d*)$`)

// warnSplitFolders warns if the classes of images look like splits, and reports whether they do.
// One such name among other classes is a class: a train is also a vehicle.
func (s *Summary) warnSplitFolders(spec Spec) bool {
	if _, ok := spec.Options.(*Images); !ok {
		return false
	}
	var fields, folders, settings []string
	for _, c := range s.Train.Classes {
		if field := splitOfFolder(c.Name); field != "" && !slices.Contains(fields, field) {
			fields = append(fields, field)
			folders = append(folders, fmt.Sprintf("%q (%s)", c.Name, wording.Plural(int(c.Count), "training image")))
			settings = append(settings, fmt.Sprintf("%s: {path: %s, under: %s}", field, spec.Train.Path, path.Join(spec.Train.Under, c.Name)))
		}
	}
	if len(fields) < min(2, max(len(s.Train.Classes), 1)) {
		return false
	}
	s.add("train", s.Train.File, "the classes %s look like splits, so the model would learn to tell splits apart; set %s",
		strings.Join(folders, " and "), strings.Join(settings, " and "))
	return true
}
