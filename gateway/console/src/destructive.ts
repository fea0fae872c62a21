// SPDX-License-Identifier: MIT
// What the API's operations destroy, as its OpenAPI document says.

interface Operation {
  operationId: string;
  "x-destroys"?: string;
  "x-undo"?: string;
}

export type Paths = Record<string, Record<string, Operation>>;

const operations = new Map<string, Operation>();

export function learnOperations(paths: Paths) {
  for (const [path, methods] of Object.entries(paths))
    for (const [method, operation] of Object.entries(methods)) {
      operations.set(operation.operationId, operation);
      if (method === "delete") operations.set(deletionOf(path.split("/").at(-2) ?? ""), operation);
    }
}

/** Stands for the operationId that deletes one of a collection. */
export const deletionOf = (plural: string) => `delete ${plural}`;

/** `undo` replaces the document's sentence, where the dialog knows more. */
export function consequences(id: string, undo?: string) {
  const operation = operations.get(id);
  const loses = operation?.["x-destroys"];
  if (!loses) return undo ?? "";
  const remedy = operation["x-undo"];
  return `${loses} ${undo ?? (remedy ? `To undo: ${remedy}` : "This cannot be undone.")}`;
}
