package layout

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/lockstep-ml/lockstep/internal/format/splitname"
)

// HasClasses reports whether there are images in several subfolders.
func (f *Folder) HasClasses() bool { return len(f.unwrapped(nil).classes()) > 1 }

// classes returns the subfolders with images.
func (f *Folder) classes() []string { return f.names(func(sub *Folder) bool { return sub.hasImages }) }

// unwrapped descends through folders that only wrap another one, as in seg_train/seg_train/CLASS. It stops above
// any of the known classes.
func (f *Folder) unwrapped(known []string) *Folder {
	for {
		names := f.classes()
		if len(names) != 1 || slices.Contains(known, names[0]) || len(f.folders[names[0]].classes()) == 0 {
			return f
		}
		f = f.folders[names[0]]
	}
}

// Images returns the splits of a folder of images. A subfolder is the training split if it is named so, holds classes,
// and lies beside another split or alone: a train is also a vehicle. With label files it needs no classes, if only splits lie beside it.
func (f *Folder) Images() Layout {
	return f.images(func(split *Folder) bool { return split.hasLabelFiles && len(split.classes()) == 0 }) // the folders of a single archive win
}

// images is Images with a function that reports whether label files give the classes of a split.
func (f *Folder) images(byLabel func(*Folder) bool) Layout {
	top := f.unwrapped(nil)
	groups := bySplit(top.classes(), path.Base)
	several := countSplits(groups) > 1
	onlySplits := several && len(groups[""]) == 0
	trains := slices.DeleteFunc(slices.Clone(groups[splitname.Train]), func(name string) bool {
		train := top.folders[name].unwrapped(nil)
		return len(train.classes()) < 2 && !(onlySplits && byLabel(train))
	})

	switch {
	case several && len(trains) == 1:
		return top.imageSplits(trains[0], byLabel)
	case several && len(trains) > 1:
		return severalTrains(trains)
	case onlySplits:
		return Layout{Ambiguous: fmt.Sprintf("has the splits %s, but no training split with a subfolder for each class; "+
			"sort the images into train/CLASS, or train on a table of their names and labels, with --target", strings.Join(top.classes(), ", "))}
	}
	var l Layout
	if len(trains) > 0 {
		l.Doubtful = top.folders[trains[0]].path
	}
	if top != f {
		l.Splits = map[string]string{splitname.Train: top.path}
	}
	return l
}

// imageSplits assigns the subfolders beside that of the training split.
func (f *Folder) imageSplits(trainName string, byLabel func(*Folder) bool) Layout {
	train := f.folders[trainName].unwrapped(nil)
	l, classes := Layout{Splits: map[string]string{splitname.Train: train.path}}, train.classes()
	for _, name := range shortestFirst(f.classes()) {
		split, inner := splitname.Of(name), f.folders[name].unwrapped(classes)
		switch {
		case name == trainName:
		case split == "" || l.Splits[split] != "":
			l.Unused = append(l.Unused, f.folders[name].path)
		case byLabel(train) && byLabel(inner):
			l.Splits[split] = inner.path
		case !slices.ContainsFunc(classes, func(class string) bool { return inner.folders[class] != nil }):
			l.Unlabeled = append(l.Unlabeled, f.folders[name].path)
		default:
			l.Splits[split] = inner.path
		}
	}
	return l
}

// shortestFirst sorts names so that test comes before old_test.
func shortestFirst(names []string) []string {
	return slices.SortedStableFunc(slices.Values(names), func(a, b string) int { return len(a) - len(b) })
}

func severalTrains(names []string) Layout {
	return Layout{Ambiguous: fmt.Sprintf("has several training splits: %s; name one of them instead of the folder, and the test data with --test", strings.Join(names, ", "))}
}
