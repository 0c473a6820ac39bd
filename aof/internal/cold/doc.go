// Package cold encodes a sealed segment without loss, sorted by partition and compressed. docs/FORMAT.md is the
// specification, and docs/decisions/0027-cold-segments.md has the reasons.
//
//	file       header with the table | stripe … | directory | directory | table
//	stripe     layout | block of runs … | layout
//	directory  page … | root
//
// Writer makes such a file. Reader finds the sections of one stream in it, and Plain gives the original bytes back.
package cold
