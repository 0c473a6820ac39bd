"""Where a loop with until_end stops."""

from ._membership import Membership
from ._pages import Offsets, Page, Place, place_of

OTHERS_SECONDS = 0.25  # A member that is at its end asks this often whether the others are.


class Ends:
    """The loop owns it."""

    def __init__(self, membership: Membership) -> None:
        self.others_left = False  # Its own partitions were at their ends, but not all.
        self._membership = membership
        self._all: dict[Place, int] = {}
        self._certain = False  # They are whole only for a member, which the next page shows.
        self._own: Offsets = {}  # The pages so far end here in the member's partitions.
        self._behind = set[Place]()  # In these, that is before the end.

    @property
    def wait(self) -> float:
        """A poll may wait this long."""
        return OTHERS_SECONDS if self.others_left else 0

    async def find(self) -> None:
        """Asks where the partitions end, unless that is known."""
        if not self._certain:
            self._all = {p.place: p.end for p in await self._membership.describe()}

    def reached(self, page: Page) -> bool:
        """Notes where a page ends, and tells whether that is the end in each of the member's partitions."""
        self._certain = True
        if not page.continues:
            self._own, self._behind = {}, set()
        for place in map(place_of, page.fields.get("removed", ())):
            self._all.pop(place, None)
            self._own.pop(place, None)
            self._behind.discard(place)
        for part in page.parts:
            self._own[part.place] = part.end
            if part.end.offset < self._all.get(part.place, 0):
                self._behind.add(part.place)
            else:
                self._behind.discard(part.place)
        return not (page.truncated and self._behind)

    async def check_others(self) -> Offsets:
        """Sets `others_left`. Their owner may have died, and the partitions would then come to this member.

        It returns where the member's pages end beyond the group's offsets. With all their messages committed, only
        deleted ones are there. No manual commit covers those, and the other members would wait for them.
        """
        self.others_left = False
        gaps: Offsets = {}
        for place, end, committed, _ in await self._membership.describe() if self._all.keys() - self._own else ():
            if place not in self._own:
                self.others_left |= committed < min(end, self._all.get(place, 0))  # A restore may move an end back.
            elif self._own[place].offset > committed:
                gaps[place] = self._own[place]
        return gaps
