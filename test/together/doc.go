// Package together runs every storage feature at once, on one node and on three, and compares the nodes and their
// backups with a model while it disturbs machines, files, clocks and the backup's store. It has only tests.
//
// Nothing acknowledged may be lost, and nothing deleted may come back. A continuous backup that has said that it is
// healthy must restore from then on, up to the index that it named, and the restored server must match the model. Only
// harm that somebody else does to its place excuses it, for a while. When a disturbance is over, the nodes and their
// backups must get well by themselves.
//
// Readers stay up for a whole trial: event streams, watches of keys, groups with today's library and with those of
// 0.3.0 and 0.4.0, and franz-go. They are often busy or away, also while the nodes themselves are restored and new
// writes pass their positions. Each must get every message of the surviving history, by its content, or a notice that
// covers it. Those that cannot show a notice may skip what the floor has passed. A notice must be true, and a watcher
// must end with the store's keys. Python and a Kafka group are only in the long form. A library whose release or
// interpreter is absent is left out, and -v says so.
//
// A trial begins with empty disks, and ends at its first finding. The brief form has each disturbance once, on one
// node or on three. The long form is one trial after another, with random disturbances. These variables steer it:
//
//	TOGETHER_ONLY=front,tail   only these disturbances, on one node and on three; together_test.go lists them
//	TOGETHER_SKIP=clock        all but these
//	TOGETHER_FOR=30m           the long form, for so long
//	TOGETHER_PATIENCE=10s      how long to wait for what must happen, instead of testkit.HangGuard
package together
