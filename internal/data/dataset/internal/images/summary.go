package images

import (
	"fmt"
	"slices"

	"github.com/lockstep-ml/lockstep/internal/base/filekind"
	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/data/dataset/internal/core"
	"github.com/lockstep-ml/lockstep/internal/format/imagefile"
)

// addImage adds an image's size and properties to the split summary p. It does nothing if p is nil.
func addImage(p *core.Part, of *imagefile.Image) {
	if p == nil {
		return
	}
	NoteBits(p, of)
	if p.Pictures == nil {
		p.Pictures = &core.PartImages{Heights: [2]int{of.Height, of.Height}, Widths: [2]int{of.Width, of.Width}}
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

// NoteBits adds the bit depth and the value range of a 16-bit image to the split summary p. It does nothing for other
// images, or if p is nil.
func NoteBits(p *core.Part, of *imagefile.Image) {
	if p != nil && of.Bits > 0 {
		core.NotesOf(p).Bits[min(of.Bits, 16)]++
		core.NotesOf(p).Levels.Add(of)
	}
}

// skipImage counts a skipped file in the split summary p. It does nothing if p is nil.
func skipImage(p *core.Part, reason, file string) {
	if p == nil {
		return
	}
	i := slices.IndexFunc(p.Skipped, func(s core.Skipped) bool { return s.Reason == reason })
	if i < 0 {
		i = len(p.Skipped)
		p.Skipped = append(p.Skipped, core.Skipped{Reason: reason, File: file})
	}
	p.Skipped[i].Count++
}

// These skip reasons cause a warning, because the user may have meant the files to be read.
const (
	SkipOutsideClass = "in no folder of a class"
	SkipBroken       = "broken"
	skipArchive      = "archives"
	skipUnlabeled    = "labeled -1 or not at all"
)

const foldersWin = "in a single archive, the folder names are used as the classes; to use its .cls or .json labels, add * to its path"

// warnImages adds warnings about skipped images and unused labels to the split summary p. It does nothing if p is nil.
// The listing of the split's archives, l, may be nil.
func warnImages(p *core.Part, field string, l *listing) {
	if p == nil {
		return
	}
	warn := func(topic core.Topic, message string) {
		core.NotesOf(p).Warnings = append(core.NotesOf(p).Warnings, core.About(p, topic, core.Warning{Field: field, File: p.File, Message: message}))
	}

	remedies := map[string]string{SkipOutsideClass: "move them into a class folder", SkipBroken: "replace them",
		skipUnlabeled: "if -1 is a class, use " + remedy.Set("data.skip_unlabeled", false),
		skipArchive:   "a split cannot mix image files and archives; to read .tar, .tar.gz or .tar.zst files, select them with a pattern"}
	for _, s := range p.Skipped {
		if remedy, meant := remedies[s.Reason]; meant {
			warn(core.Topic{Kind: s.Reason}, fmt.Sprintf("some images are left out: %v; %s", s, remedy))
		}
	}

	for _, message := range l.warnings(field, true) {
		warn(core.Topic{}, message)
	}
}

// warnings returns messages about images or classes in the listing that may be lost or misread. field is the split's
// job field. l may be nil.
func (l *listing) warnings(field string, labeled bool) (all []string) {
	if l == nil {
		return nil
	}
	if l.badEnd != nil {
		bad := *l.badEnd
		bad.File = "" // The warning has its own File field, so leave the name out of the message.
		all = append(all, bad.Message())
	}
	if !labeled {
		return all
	}

	if !l.single {
		all = append(all, partWarnings(l.Names)...)
	}
	return slices.DeleteFunc(append(all, l.nesting.warning(field), l.unusedLabels()), func(message string) bool { return message == "" })
}

// unusedLabels returns a warning if the classes come from folder names although the archives contain label files.
// Otherwise it returns "".
func (l *listing) unusedLabels() (warning string) {
	if l.byLabel {
		return ""
	}
	for _, members := range l.members {
		for _, m := range members {
			if m.label != "" && l.single {
				return foldersWin
			}
			if m.flaw != "" && warning == "" && !filekind.IsHidden(m.name) {
				warning = fmt.Sprintf("the folders are taken as the classes, because %s has no label: %s", m.name, m.flaw)
			}
		}
	}
	return warning
}
