package tier

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"ayder/backup/objstore"
	"ayder/broker"
	"ayder/engine"
)

// The store and the log each have one half of the proof that they belong together. The store has a claim with a random
// token, and the log has that token. docs/FORMAT.md specifies both, and owner.go says who may write a claim.

const (
	claimsFolder = "_owners"
	claimVersion = 1
	idBytes      = 6
	forkBytes    = 4
	tokensMax    = 16 // that the log remembers
)

// The kinds of claims.
const (
	claimHeld    = "held"
	claimRequest = "request" // its writer changes nothing until it has followed this with a held one
	claimDispute = "dispute" // nobody changes anything until the operator decides
)

// claim is an object in the store. Each number is written once, and only the highest counts.
type claim struct {
	Version   int    `json:"version"`
	Kind      string `json:"kind"`
	Token     string `json:"token"`
	Asks      string `json:"asks,omitempty"`       // of a request: the token of the last held claim
	TakenOver uint64 `json:"taken_over,omitempty"` // the number of the last claim that an operator has asked for

	// For people.
	Host string    `json:"host,omitempty"`
	Time time.Time `json:"time"`

	number uint64
	path   string
	data   []byte
}

// heldToken is that of the last held claim, which may be this one.
func (c *claim) heldToken() string { return cmp.Or(c.Asks, c.Token) }

func (c *claim) encode() []byte {
	c.Version = claimVersion
	c.data, _ = json.Marshal(c) // it has only texts, numbers and a time of today
	return c.data
}

func claimPath(id string, number uint64) string {
	return fmt.Sprintf("%s/%s-%010d.json", claimsFolder, id, number)
}

var claimNameForm = regexp.MustCompile(`^([a-z0-9]+)-(\d{10,19})\.json(\.[A-Z0-9]+\.tmp)?$`)

// claims is what a store has of one id.
type claims struct {
	newest *claim   // nil if there is none
	paths  []string // of all
	listed []string // the ids of all logs that have a list of old folders
}

// readClaims takes a claim that it cannot understand for a dispute, which a takeover ends.
func (s *Service) readClaims(ctx context.Context, id string) (found claims, _ error) {
	var number uint64
	err := s.options.Store.Walk(ctx, claimsFolder, func(o objstore.Object) error {
		switch match := claimNameForm.FindStringSubmatch(o.Name); {
		case strings.HasSuffix(o.Name, oldFoldersSuffix):
			found.listed = append(found.listed, strings.TrimSuffix(o.Name, oldFoldersSuffix))
		case match == nil || match[1] != id:
		default:
			found.paths = append(found.paths, claimsFolder+"/"+o.Name)
			if match[3] == "" {
				n, _ := strconv.ParseUint(match[2], 10, 64) // 19 digits fit
				number = max(number, n)
			}
		}
		return nil
	})
	if err = s.request("list", claimsFolder, err); err != nil || number == 0 {
		return found, err
	}
	slices.Sort(found.paths)
	path := claimPath(id, number)
	data, err := s.options.Store.Get(ctx, path)
	if err = s.request("read", path, err); err != nil && !errors.Is(err, objstore.ErrArchived) {
		return found, err
	}
	c := &claim{number: number, path: path, data: data}
	if json.Unmarshal(data, c) != nil || c.Version != claimVersion {
		c.Kind = claimDispute
	}
	found.newest = c
	return found, nil
}

// owner is the log's half.
type owner struct {
	ID     string   `json:"id"`               // of the log in the store, which several logs may share
	Number uint64   `json:"number,omitempty"` // of its last claim that is known to be written
	Tokens []string `json:"tokens,omitempty"` // of its last claims, each logged before it is written
	Branch string   `json:"branch"`           // of the history that may use them

	// Where and when the store was last held. Without a place, the others say nothing.
	Place   string `json:"place,omitempty"`
	Epoch   string `json:"epoch,omitempty"`
	Cluster string `json:"cluster,omitempty"`
	Term    uint64 `json:"term,omitempty"`

	// Fork ends the names of new files. It changes whenever the log may leave files of another history behind.
	Fork string `json:"fork,omitempty"`

	Heir bool `json:"heir,omitempty"` // it has taken over the owner's backup, which may lack the last tokens

	logged *engine.Definition // nil if the log has no record yet
}

// ownerOf makes up the record of a log that has none.
func ownerOf(b *broker.Broker) (o owner) {
	o.logged = b.Engine().Definitions().Find(broker.SiteKind, broker.TierOwnerName)
	if o.logged == nil || json.Unmarshal(o.logged.Body, &o) != nil {
		return owner{ID: newID(b), Branch: b.Branch(), logged: o.logged}
	}
	return o
}

// newID comes from the log's first branch. So a copy or a backup from before the first claim finds that claim too.
func newID(b *broker.Broker) string {
	branch := b.Branch()
	if epochs := b.NumberedEpochs(); len(epochs) > 0 {
		branch = epochs[0].Branch
	}
	sum := sha256.Sum256([]byte(branch))
	return strings.ToLower(base32.StdEncoding.EncodeToString(sum[:])[:idBytes])
}

// log returns the record as it is logged, with a change.
func (o owner) log(c *broker.Call, change func(*owner)) (owner, error) {
	change(&o)
	body, _ := json.Marshal(o) // it has only texts and numbers
	if err := c.PutTierOwner(o.logged, body); err != nil {
		return o, err
	}
	o.logged = &engine.Definition{Body: body}
	return o, nil
}

// continues reports whether the log has all of the history of the one that last held the store.
func (o owner) continues(c *claim) bool {
	return slices.Contains(o.Tokens, c.Token) || slices.Contains(o.Tokens, c.heldToken()) ||
		(o.Heir && c.TakenOver <= o.Number)
}

// hasStrayed reports that the newest claim is this log's, but has landed in another store than the one that it follows.
// The log deletes that one only after it has logged the new number.
func (o owner) hasStrayed(found claims) bool {
	c := found.newest
	isUnconfirmed := o.Number > 0 && c.number > o.Number && slices.Contains(o.Tokens, c.Token)
	return isUnconfirmed && c.TakenOver != c.number && !slices.Contains(found.paths, claimPath(o.ID, c.number-1))
}

// holdAt notes where this leader runs.
func (o *owner) holdAt(place string, b *broker.Broker) {
	o.Branch = b.Branch()
	o.Place, o.Epoch = place, lastEpoch(b)
	o.Cluster, o.Term = "", 0
	if st := b.Status(); len(st.LeaderChanges) > 0 {
		o.Cluster, o.Term = st.Cluster, st.LeaderChanges[0].Term
	}
}

// wasHeldAt reports that this leader is no copy of the last one that held the store. It has that one's very directory,
// or was in its cluster while it led. The leaders of a copied cluster all have later terms.
func (o owner) wasHeldAt(place string, b *broker.Broker) bool {
	st := b.Status()
	seen := st.LeaderChanges // the oldest last
	sawIt := len(seen) > 0 && seen[len(seen)-1].Term <= o.Term && st.Cluster == o.Cluster
	return o.Place == place || (o.Place != "" && sawIt)
}

// addToken never forgets that of the newest claim, which may be nil.
func (o *owner) addToken(token string, newest *claim) {
	o.Tokens = append(slices.Clone(o.Tokens), token)
	if len(o.Tokens) > tokensMax {
		i := slices.IndexFunc(o.Tokens, func(t string) bool {
			return newest == nil || (t != newest.Token && t != newest.Asks)
		})
		o.Tokens = slices.Delete(o.Tokens, i, i+1)
	}
}

// lastEpoch is the id of the last one that this node has applied.
func lastEpoch(b *broker.Broker) string {
	if epochs := b.NumberedEpochs(); len(epochs) > 0 {
		return epochs[len(epochs)-1].ID
	}
	return ""
}
