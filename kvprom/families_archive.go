package kvprom

import "github.com/hessonite/kv"

const withArchive = "if the node knows of an archive (a continuous backup)"

func hasArchive(s *kv.Status) bool { return s.Archive.Name != "" }

var archiveFamilies = []family{
	{Definition{Topic: "Archive", Name: "hessonite_archive_age_seconds", Type: Gauge,
		Only: withArchive,
		Help: "Age of the latest successful cut (restore point) of the continuous backup. Until " +
			"the archive has such a cut, the value is the time since the archive was started."},
		when(hasArchive, func(s *kv.Status) float64 { return s.Archive.Age.Seconds() })},
	{Definition{Topic: "Archive", Name: "hessonite_archive_warn_after_seconds", Type: Gauge,
		Only: withArchive,
		Help: "The value of hessonite_archive_age_seconds from which the archive counts as late. " +
			"It is set by kvarchive.Options.WarnAfter."},
		when(hasArchive, func(s *kv.Status) float64 { return s.Archive.WarnAfter.Seconds() })},
	{Definition{Topic: "Archive", Name: "hessonite_archive_trouble", Type: Gauge,
		Only: withArchive,
		Help: "1 if the archive has lost files, or if one of its maintenance tasks is failing. " +
			"The tasks are checks, drills (test restores), merges and the removal of old cuts."},
		when(hasArchive,
			func(s *kv.Status) float64 { return float64(min(len(s.Archive.Trouble), 1)) })},
	{Definition{Topic: "Archive", Name: "hessonite_archive_lost_moments", Type: Gauge,
		Only: withArchive,
		Help: "Cuts that the archive should keep, but whose files are missing or damaged."},
		when(hasArchive, func(s *kv.Status) float64 { return float64(s.Archive.Lost) })},
	{Definition{Topic: "Archive", Name: "hessonite_archive_oldest_timestamp_seconds", Type: Gauge,
		Only: "if the node knows the oldest cut of an archive",
		Help: "Unix time of the oldest cut that can be restored."},
		when(func(s *kv.Status) bool { return !s.Archive.Oldest.IsZero() },
			func(s *kv.Status) float64 { return float64(s.Archive.Oldest.Unix()) })},
}
