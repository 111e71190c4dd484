package inventory

import (
	"cmp"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/base/remedy"
	"github.com/lockstep-ml/lockstep/internal/base/suggest"
)

// HasClasses reports whether there are images in several subfolders.
func (f *Folder) HasClasses() bool { return len(f.unwrapped(nil).classes()) > 1 }

// classes returns the subfolders with images.
func (f *Folder) classes() []string { return slices.Sorted(maps.Keys(f.folders)) }

// unwrapped descends through folders whose only purpose is to wrap another folder, as in seg_train/seg_train/CLASS. It
// never descends into a folder that has one of the known class names.
func (f *Folder) unwrapped(known []string) *Folder {
	for {
		names := f.classes()
		if len(names) != 1 || slices.Contains(known, names[0]) || len(f.folders[names[0]].classes()) == 0 {
			return f
		}
		f = f.folders[names[0]]
	}
}

// Images detects the train, validation and test splits of a folder of images. The name "train" alone does not make a
// subfolder the training split, because it could be a class of vehicles. The subfolder must also contain class folders,
// and must either lie beside another split or be the only subfolder. If the images have label files, the subfolder
// needs no class folders, provided that all of its siblings are named like splits.
func (f *Folder) Images() Layout {
	// Within a single archive, class folders take precedence over label files.
	return f.images(func(split *Folder) bool { return split.hasLabelFiles && len(split.classes()) == 0 })
}

// images implements Images. The callback reports whether the classes of a split come from label files instead of
// subfolders.
func (f *Folder) images(byLabel func(*Folder) bool) Layout {
	top := f.unwrapped(nil)
	splitOf := top.ruleOfSplits()
	groups := bySplit(top.classes(), splitOf)
	several := min(len(groups[Train]), 1)+min(len(groups[Validation]), 1)+min(len(groups[Test]), 1) > 1
	onlySplits := several && len(groups[""]) == 0
	trains := plainest(filter(groups[Train], func(name string) bool {
		train := top.folders[name].unwrapped(nil)
		return len(train.classes()) > 1 || onlySplits && byLabel(train)
	}), path.Base)

	heldOut := slices.Concat(groups[Validation], groups[Test])
	// If no folder is named like training data, a single folder without a split name takes that role, provided that it
	// shares a class with a held-out folder. An example is "images" beside "test".
	if len(groups[Train]) == 0 && len(groups[""]) == 1 && top.shareClass(groups[""][0], heldOut) {
		trains, several = groups[""], true
	}

	// Label files, not folders, give the classes of a WebDataset. Its reader checks the folders train and test itself.
	mostlySplits := MostlySplits(top.classes())
	if len(groups[Validation]) == 0 || len(groups[Test]) == 0 {
		mostlySplits = mostlySplits && !slices.ContainsFunc(groups[Train], func(name string) bool { return byLabel(top.folders[name]) })
	}
	switch {
	case several && len(trains) == 1:
		l := top.imageSplits(trains[0], splitOf, byLabel)
		top.folders[trains[0]].unwrapped(nil).noteCopies(&l)
		return l
	case several && len(trains) > 1:
		return severalTrains(trains)
	case onlySplits, mostlySplits, len(trains) == 0 && top.hasOneClassInSplits(groups[Train], heldOut):
		// Reject the folder only if the subfolders' names suggest splits of one dataset. Unrelated names such as
		// train_station and test_tube may be classes, and only cause a warning.
		related, _ := belongingTo(groups[Train], heldOut, path.Base, false)
		return unclear(len(related) > 0 || len(groups[Train]) == 0, fmt.Sprintf("has the splits %s, but no training split with a subfolder for each class; "+
			"sort the images into train/CLASS, or train on a table of their names and labels. If these folders are the classes, use %s%s",
			strings.Join(top.classes(), ", "), remedy.Set("data.train.under", cmp.Or(top.path, ".")), remedy.OnCommandLine("name a table's column of labels with --target")))
	}

	// The top level has no splits. Reject the folder if most subfolders have splits of their own, because treating
	// them as classes would train on held-out data.
	configurations := filter(top.classes(), func(name string) bool { return len(top.folders[name].images(byLabel).Splits) > 1 })
	if 2*len(configurations) > len(top.folders) {
		return severalConfigurations(configurations)
	}
	withSplits := filter(top.classes(), func(name string) bool { return top.folders[name].hasExactSplits() })
	if 2*len(withSplits) > len(top.folders) {
		return Layout{Ambiguous: "has splits inside the subfolders " + suggest.Shortened(withSplits) + "; sort the files into train/CLASS and test/CLASS"}
	}

	// Treat every subfolder as a class, and warn about those that look like splits.
	l := Layout{Whole: top.classes()}
	top.noteCopies(&l)
	if len(trains) > 0 {
		l.Doubtful = top.folders[trains[0]].path
	}
	suspects := filter(heldOut, func(name string) bool { return ExactSplitOf(name) != "" || len(top.folders[name].classes()) > 1 })
	for _, class := range l.Whole { // Look for splits inside a class, as in cat/train and cat/test.
		inner := bySplit(top.folders[class].classes(), ExactSplitOf)
		for _, name := range slices.Concat(inner[Validation], inner[Test]) {
			suspects = append(suspects, path.Join(class, name))
		}
	}
	if len(suspects) > 0 {
		l.suspect(suspects)
	}
	if top != f {
		l.Splits = map[string]string{Train: top.path}
	}
	return l
}

// MostlySplits reports whether the names of some folders are those of a training split and a held-out split, with at
// most as many others. Among more names, such as the words of a sign language, train and test can be classes.
func MostlySplits(names []string) bool {
	groups := bySplit(names, ExactSplitOf)
	return len(groups[Train]) > 0 && len(groups[Validation])+len(groups[Test]) > 0 && 2*len(groups[""]) <= len(names)
}

// hasExactSplits reports whether one subfolder is named as the training split, and another as a held-out split.
func (f *Folder) hasExactSplits() bool {
	groups := bySplit(f.classes(), ExactSplitOf)
	return len(groups[Train]) > 0 && len(groups[Validation])+len(groups[Test]) > 0
}

// noteCopies warns about a class folder that contains most of the other classes as subfolders. That happens when a
// dataset is unpacked into its own folder. A folder that is named like a split is skipped, because other warnings cover
// it.
func (f *Folder) noteCopies(l *Layout) {
	classes := f.classes()
	for _, name := range classes {
		inner := f.folders[name].unwrapped(classes)
		shared := filter(inner.classes(), func(class string) bool { return class != name && f.folders[class] != nil })
		if len(shared) > 1 && 2*len(shared) >= len(classes) && ExactSplitOf(name) == "" {
			l.note(f.folders[name].path+" looks like a copy of its parent folder, but counts as one more class", "move it out of the folder")
		}
	}
}

// ruleOfSplits returns the function that maps this folder's subfolder names to splits. Names that merely contain a
// split keyword, such as train_imgs and test_imgs, always count as splits if the two folders have a class in common.
func (f *Folder) ruleOfSplits() func(string) string {
	groups := bySplit(f.classes(), SplitOf)
	if slices.ContainsFunc(groups[Train], func(train string) bool { return f.shareClass(train, slices.Concat(groups[Validation], groups[Test])) }) {
		return SplitOf
	}
	return AmongClasses(f.classes())
}

// shareClass reports whether the given training subfolder has several class folders, and at least one of those classes
// also occurs in one of the other given subfolders.
func (f *Folder) shareClass(train string, others []string) bool {
	classes := f.folders[train].unwrapped(nil).classes()
	return len(classes) > 1 && slices.ContainsFunc(others, func(name string) bool { return f.folders[name].unwrapped(classes).hasAny(classes) })
}

// hasOneClassInSplits reports whether the training folder and a held-out folder have a class in common, as in
// train/good and test/good.
func (f *Folder) hasOneClassInSplits(trains, heldOut []string) bool {
	return len(trains) > 0 && slices.ContainsFunc(heldOut, func(name string) bool { return f.folders[name].hasAny(f.folders[trains[0]].classes()) })
}

func (f *Folder) hasAny(classes []string) bool {
	return slices.ContainsFunc(classes, func(class string) bool { return f.folders[class] != nil })
}

// imageSplits returns the Layout for a known training subfolder. It classifies each sibling folder as a held-out split,
// as unlabeled or as unused.
func (f *Folder) imageSplits(trainName string, splitOf func(string) string, byLabel func(*Folder) bool) Layout {
	train := f.folders[trainName].unwrapped(nil)
	l, classes := Layout{Splits: map[string]string{Train: train.path}}, train.classes()
	plain := plainest(f.classes(), path.Base)
	for _, name := range slices.Concat(plain, filter(f.classes(), func(name string) bool { return !slices.Contains(plain, name) })) {
		split, inner := splitOf(name), f.folders[name].unwrapped(classes)
		switch {
		case name == trainName:
		case split == "" || l.Splits[split] != "":
			l.Unused = append(l.Unused, f.folders[name].path)
		case byLabel(train) && byLabel(inner):
			l.Splits[split] = inner.path
		case !inner.hasAny(classes):
			l.Unlabeled = append(l.Unlabeled, f.folders[name].path)
		default:
			l.Splits[split] = inner.path
		}
	}
	return l
}
