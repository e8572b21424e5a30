"""Validates the content of a Slack message. Block types that are not listed here are refused, and so are elements other than buttons."""

import json
import re
from typing import Any

from store import Json, Refusal, require


def escape(text: str) -> str:
    """Escapes &, < and > outside mentions."""
    return re.sub(r"<[@#]\w+>|[&<>]", lambda m: {"&": "&amp;", "<": "&lt;", ">": "&gt;"}.get(m[0], m[0]), text)


def check(condition: object, detail: str) -> None:
    require(condition, "invalid_blocks", detail=detail)


def sized(value: Any, kind: type[Any], limit: int, name: str) -> Any:
    check(isinstance(value, kind) and 0 < len(value) <= limit, f"{name} must be a {kind.__name__} of length 1 to {limit}")
    return value


def check_text(text: Json, limit: int, plain: bool = False) -> None:
    check(text["type"] == "plain_text" or (text["type"] == "mrkdwn" and not plain and "emoji" not in text), "invalid text object")
    sized(text["text"], str, limit, "text")


def check_ids(items: list[Json], key: str) -> None:
    ids = [sized(item[key], str, 255, key) for item in items if key in item]
    check(len(ids) == len(set(ids)), f"duplicate {key}")


def buttons(block: Json) -> list[Json]:
    if block["type"] == "actions":
        return list(sized(block["elements"], list, 25, "elements"))
    return [block["accessory"]] if "accessory" in block else []


def check_block(block: Json) -> None:
    kind = block["type"]
    if kind == "section":
        if "text" in block or "fields" not in block:
            check_text(block["text"], 3000)
        if "fields" in block:
            for field in sized(block["fields"], list, 10, "fields"):
                check_text(field, 2000)
    elif kind == "header":
        check_text(block["text"], 150, plain=True)
    elif kind == "context":
        for element in sized(block["elements"], list, 10, "elements"):
            check_text(element, 3000)
    elif kind == "markdown":
        sized(block["text"], str, 12_000, "text")
    else:
        check(kind in ("actions", "divider"), f"unsupported block type {kind}")
    check_ids(buttons(block), "action_id")
    for button in buttons(block):
        check(button["type"] == "button" and button.get("style", "primary") in ("primary", "danger"), "invalid button")
        check_text(button["text"], 75, plain=True)
        if "value" in button:
            sized(button["value"], str, 2000, "value")


def content(args: Json) -> Json:
    """Returns the validated text, blocks, attachments and metadata among the arguments."""
    result: Json = {"text": str(args["text"])[:40_000]} if args.get("text") else {}
    for key, kind in (("blocks", list), ("attachments", list), ("metadata", dict)):
        if (value := args.get(key)) is not None:
            try:
                result[key] = json.loads(value) if isinstance(value, str) else value
            except ValueError:
                raise Refusal(f"invalid_{key}_format") from None
            require(isinstance(result[key], kind), f"invalid_{key}_format")
    blocks = result.get("blocks", [])
    require(result.get("text") or blocks or result.get("attachments"), "no_text")
    check(len(blocks) <= 50, "more than 50 blocks")
    try:
        check_ids(blocks, "block_id")
        for block in blocks:
            check_block(block)
    except (KeyError, TypeError) as error:
        raise Refusal("invalid_blocks", detail=f"missing or malformed field: {error}") from None
    if metadata := result.get("metadata"):
        require(isinstance(metadata.get("event_type"), str) and isinstance(metadata.get("event_payload"), dict), "invalid_metadata_schema")
    return result
