"""Tells an islice that is used up from one that a failure or a break has abandoned.

An islice never tells its source that it was asked for more than it has. But it then drops the source and stays alive,
whereas after a failure both go together. It allows no weak reference, so only the garbage collector's lists show that.
"""

import gc
import sys
from collections.abc import Callable, Iterator
from functools import partial
from itertools import chain, compress, dropwhile, islice, repeat
from operator import countOf, is_not


def slice_of(source: Callable[[], object]) -> int | None:
    """Returns the id of the islice that alone owns an iterator. `source` is a weak reference, made just before it."""
    if sys.getrefcount(source()) != 2:
        return None
    types = list(map(type, _young_from(source)))
    if types and islice not in types:
        return None
    for neighbour in list(compress(_young_from(source), chain([False, True], repeat(False)))):
        if type(neighbour) is islice and source() in gc.get_referents(neighbour):
            return id(neighbour)
    # A collection or another thread has come between the two, so this has to walk the whole heap.
    return next((id(owner) for owner in gc.get_referrers(source()) if type(owner) is islice), None)


def is_alive(slice_id: int) -> bool:
    return any(countOf(map(id, _objects(generation)), slice_id) for generation in range(3))


def _young_from(first: object) -> Iterator[object]:
    return dropwhile(partial(is_not, first), _objects(0))


def _objects(generation: int) -> Iterator[object]:
    """It keeps them all alive, itself too. So use it up, and in one call into C, during which no other thread runs."""
    return chain.from_iterable(map(gc.get_objects, [generation]))
