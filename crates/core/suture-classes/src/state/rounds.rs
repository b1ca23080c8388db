//! Finds results that a serving loop keeps in its own variables, such as the rights of its connection.

use suture_classfile::opcode::INVOKEVIRTUAL;
use suture_classfile::{Instruction, Member};

use super::effects::Trace;
use super::program::{Program, Side};

/// How many calls below a loop its wait may be.
const WAIT_DEPTH: u32 = 3;

/// Whether a loop that waits for input uses a changed result, from a variable that is older than the loop.
pub(super) fn keeps_result(program: &Program<'_>, trace: &Trace<'_, '_>) -> bool {
    let flow = trace.flow;
    flow.instructions.iter().enumerate().any(|(end, last)| {
        let Instruction::Jump(_, start) = *last else { return false };
        let is_kept = |nodes: Vec<usize>| {
            nodes.iter().any(|node| trace.is_result(*node))
                && nodes.iter().any(|node| *node < start || *node >= flow.instructions.len())
        };
        (start..=end)
            .any(|place| (0..flow.operands[place].len()).any(|slot| is_kept(flow.operand(place, slot))))
            && waits(program, &flow.instructions[start..=end], WAIT_DEPTH)
    })
}

fn waits(program: &Program<'_>, code: &[Instruction], depth: u32) -> bool {
    code.iter().any(|instruction| {
        let Instruction::Member(INVOKEVIRTUAL.., callee) = instruction else { return false };
        let body = || program.method(Side::New, program.declaration(Side::New, callee)?)?.code.as_ref();
        blocks(callee)
            || depth > 0 && body().is_some_and(|body| waits(program, &body.instructions, depth - 1))
    })
}

/// Whether a method of the JDK waits for a client, a timer or another thread.
fn blocks(Member { owner, name, .. }: &Member) -> bool {
    let starts = ["read", "accept", "receive", "select", "take", "await", "wait", "sleep", "acquire", "park"];
    owner.starts_with("java")
        && !owner.starts_with("java/util/function/")
        && (owner.ends_with("/Scanner")
            || owner.contains("Blocking") && name == "poll"
            || starts.iter().any(|start| name.starts_with(start)))
}
