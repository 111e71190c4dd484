package dataset

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
)

// addImage takes note of an image, if p is not nil.
func addImage(p *Part, of *imagefile.Image) {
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

// skipImage takes note of a file that is left out, if p is not nil.
func skipImage(p *Part, reason, file string) {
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
func warnImages(p *Part, field string) {
	if p == nil {
		return
	}
	remedies := map[string]string{outsideClass: "move them into one", brokenImage: "replace them"}
	for _, s := range p.Skipped {
		if remedy, meant := remedies[s.Reason]; meant {
			notesOf(p).warnings = append(notesOf(p).warnings, Warning{Field: field, File: p.File, Message: fmt.Sprintf("images are left out: %v; %s", s, remedy)})
		}
	}
}
